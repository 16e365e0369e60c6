-- Finds what Debezium's PostgreSQL connector sends instead of a large value that has not changed.
local core = require "sediment.core"

local placeholders = {}

local WORD = "__debezium_unavailable_value"
local BASE64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
local UUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" -- of version 3, from the word
local CODES = table.concat({ WORD:byte(1, -1) }, ",")
local HEX = WORD:gsub(".", function(c) return ("%02x"):format(c:byte()) end)
local PAIR = ('{"%s":"%s"}'):format(WORD, WORD)

-- By the column's type: text or bytes, an array of those, of UUIDs or of integers, and hstore.
local FORMS = { ["[" .. CODES .. "]"] = true, [PAIR] = true }
FORMS['"' .. PAIR:gsub('"', '\\"') .. '"'] = true
for _, word in ipairs { WORD, BASE64, HEX, UUID } do
  FORMS['"' .. word .. '"'], FORMS['["' .. word .. '"]'] = word ~= UUID, true
end
local SHORTEST, LONGEST = #WORD + 2, 400

placeholders.WORD = WORD

--- Returns the set of the indexes of placeholders, or nil if there is none.
---@param values string[] the JSON texts of a row's columns
---@return table<integer, true>?
function placeholders.find(values)
  local found
  for i = 1, #values do
    local size = #values[i]
    if size >= SHORTEST and size <= LONGEST and FORMS[core.json_minify(values[i])] then
      found = found or {}
      found[i] = true
    end
  end
  return found
end

--- Replaces them by the values of an earlier row. Returns the name of a column that it lacks.
---@param names string[]
---@param values string[]
---@param indexes table<integer, true>
---@param previous? string|false JSON text
---@return string?
function placeholders.replace(names, values, indexes, previous)
  local members, missing = core.json_object(previous or nil) or {}, nil
  for i, name in ipairs(names) do
    local value = indexes[i] and members[name]
    if value and not FORMS[value] then
      values[i] = value
    elseif indexes[i] then
      missing = missing or name
    end
  end
  return missing
end

return placeholders
