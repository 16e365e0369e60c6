-- Reads the members of JSON objects that the scanner has checked.
local core = require "sediment.core"
local fields = require "sediment.command.produce.fields"
local text = require "sediment.changelog.text"

local members = {}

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

--- Explains why a field was not found.
---@param sink sediment.sink
---@param names string[] of the innermost object that the search has reached
---@param path string from that object on
---@param outer? string the path's first name, if that field is not an object
---@return any never
function members.reject(sink, names, path, outer)
  if outer then sink.reject("field '%s' is not an object", outer) end
  return sink.reject("%s", select(2, fields.find(names, path)))
end

--- The JSON text of a field, or with a name such as user.id of a field of a nested object.
---@param sink sediment.sink
---@param path string
---@param names string[]
---@param values string[]
---@return string
function members.field(sink, path, names, values)
  local value, inner, rest, outer = core.find_member(path, names, values)
  return value or members.reject(sink, inner and text.split(inner) or names, rest, outer)
end

return members
