-- Finds what Debezium's PostgreSQL connector sends instead of a large value that has not changed.
local core = require "sediment.core"
local text = require "sediment.changelog.text"

local placeholders = {}

local WORD = "__debezium_unavailable_value"
local BASE64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
local UUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" -- of version 3, from the word
local CODES = table.concat({ WORD:byte(1, -1) }, ",")
local HEX = WORD:gsub(".", function(c) return ("%02x"):format(c:byte()) end)
local PAIR = ('{"%s":"%s"}'):format(WORD, WORD)

-- By the column's type: text or bytes, an array of those, of UUIDs or of numbers, and hstore.
-- core.json_rewrite looks only for texts of 30 to 400 bytes.
local FORMS = { ["[" .. CODES .. "]"] = true, [PAIR] = true }
FORMS["[" .. CODES:gsub("%d+", "%0.0") .. "]"] = true
FORMS["[" .. CODES:gsub("%d+", '"%0"') .. "]"] = true
FORMS['"' .. PAIR:gsub('"', '\\"') .. '"'] = true
for _, word in ipairs { WORD, BASE64, HEX, UUID } do
  FORMS['"' .. word .. '"'], FORMS['["' .. word .. '"]'] = word ~= UUID, true
end

placeholders.WORD, placeholders.FORMS = WORD, FORMS

local function significant(array) return (array:gsub('[]["0.]', "")) end

--- In an array of decimals the placeholder depends on the scale, so this gives it a fixed form.
---@param row string
---@param plan sediment.changelog.plan
---@return string
function placeholders.normalize(row, plan)
  local names, values = text.split(row)
  local has_changed = false
  for i, name in ipairs(names) do
    local convert = values[i]:byte() == 91 and #values[i] > #CODES and plan.columns[name]
    if convert and significant(convert(values[i]) or "") == significant(CODES) then
      values[i], has_changed = "[" .. CODES .. "]", true
    end
  end
  return has_changed and text.join(names, values) or row
end

--- Returns the names of a row's columns that have a placeholder.
---@param row string JSON text without white space
---@return string[]
function placeholders.columns(row)
  local found, names, values = {}, text.split(row)
  for i, name in ipairs(names) do found[#found + 1] = FORMS[values[i]] and name or nil end
  return found
end

--- Replaces them by the values of an earlier row. Also returns the name of a column that it lacks.
---@param row string
---@param previous? string|false
---@return string, string?
function placeholders.replace(row, previous)
  local members, missing = core.json_object(previous or nil) or {}, nil
  local names, values = text.split(row)
  for i, name in ipairs(names) do
    values[i] = FORMS[values[i]] and members[name] or values[i]
    missing = missing or FORMS[values[i]] and name or nil
  end
  return text.join(names, values), missing
end

return placeholders
