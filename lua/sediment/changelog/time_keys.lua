-- Finds the other keys of a row whose primary key has a TIMESTAMP of MySQL or MariaDB. Debezium
-- drops the fraction's trailing zeros in a snapshot, and pads it to the column's width in a change.
local Reader = require "sediment.changelog.reader"

local time_keys = {}

local MAX_DIGITS, NONE = 6, {}

-- No schema has the column's width, so a snapshot's row may be stored with any.
local function spellings_of(raw, max_digits)
  local seconds, fraction, zone = raw:match '^(".-T%d%d:%d%d:%d%d)%.?(%d-)0*([Z+-].*)$'
  if not seconds then return { raw } end
  local list = { seconds .. (fraction == "" and "" or "." .. fraction) .. zone }
  for zeros = 1, max_digits - #fraction do
    table.insert(list, seconds .. "." .. fraction .. ("0"):rep(zeros) .. zone)
  end
  return list
end

-- Only a schema can tell a time from a text that looks like one.
local function zoned_columns(parts, change)
  local is_postgres = change.source and change.source.lsn
  if is_postgres then return nil end
  return parts.schema and parts.schema.plan.zoned or change.plan and change.plan.zoned
end

--- Returns the other keys under which the row of a change may be stored.
---@param key string
---@param parts? sediment.changelog.key
---@param change sediment.changelog.change
---@return string[]
function time_keys.others(key, parts, change)
  local zoned = parts and zoned_columns(parts, change)
  if not (parts and zoned) then return NONE end
  local may_be_snapshot = change.row and (change.op or '"r"') == '"r"'
  local others, values = {}, {}
  local function spell_from(i)
    local raw = parts.values[i]
    if not raw then
      local other = Reader.key_of(parts.names, values)
      if other ~= key then table.insert(others, other) end
      return
    end
    local list = zoned[parts.names[i]] and spellings_of(raw, may_be_snapshot and MAX_DIGITS or 0)
    for _, spelling in ipairs(list or { raw }) do
      values[i] = spelling
      spell_from(i + 1)
    end
  end
  spell_from(1)
  return others
end

return time_keys
