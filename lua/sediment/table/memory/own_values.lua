-- An in-memory table with a named format keeps its decoded values to itself. Every read and every
-- callback gets a copy, which the program may edit.
local core = require "sediment.core"
local marks = require "sediment.serde.json.marks"

local own_values = {}

local type = type
local copy_table =
  core.json_copier(marks.arrays, marks.spellings, marks.decimals, marks.digits, marks.quoted)

--- The copy is written back as the same JSON as the value.
---@param value any
---@return any
local function copy(value)
  if type(value) ~= "table" then return value end
  return (copy_table(value))
end
own_values.copy = copy

---@param callback? fun(key: string, new: any, old: any)
---@return function?
function own_values.on_change(callback)
  return callback and function(key, new, old) return callback(key, copy(new), copy(old)) end
end

---@param functions table<string, fun(value: any, key: string): any>
---@return table<string, function>
function own_values.index(functions)
  local copying = {}
  for name, of in pairs(functions) do
    copying[name] = function(value, key) return of(copy(value), key) end
  end
  return copying
end

return own_values
