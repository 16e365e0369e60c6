-- Reads the members of JSON objects that the scanner has checked.
local fields = require "sediment.command.produce.fields"
local scanner = require "sediment.command.produce.json_scanner"

local members = {}

--- A string's contents, nil for null, and the JSON text of anything else.
---@param sink sediment.sink
---@param raw? string
---@return string?
function members.bytes(sink, raw)
  if not raw or raw == "null" then return nil end
  if raw:byte() ~= 34 then return scanner.minify(raw) end
  return scanner.unquote(raw) or sink.reject "a string has an unpaired surrogate"
end

---@param names string[]
---@param values string[]
---@return table<string, string>
function members.by_name(names, values)
  local named = {}
  for i, name in ipairs(names) do
    named[name] = values[i]
  end
  return named
end

---@param raw string
---@return string[] names
---@return string[] values
function members.split(raw)
  local names, values = {}, {}
  scanner.scan(raw, 1, names, values)
  return names, values
end

--- The JSON text of a field, or with a name such as user.id of a field of a nested object.
---@param sink sediment.sink
---@param path string
---@param names string[]
---@param values string[]
---@return string
function members.field(sink, path, names, values)
  local index, problem = fields.find(names, path)
  if index then return values[index] end
  local outer, inner = path:match "^([^.]+)%.(.+)$"
  index = outer and fields.find(names, outer) or sink.reject("%s", problem)
  if not values[index]:find "^{" then sink.reject("field '%s' is not an object", outer) end
  return members.field(sink, inner, members.split(values[index]))
end

return members
