-- Notices what a record's key says about its topic: that a row's events may be in several
-- partitions, or that the primary key has changed.
local core = require "sediment.core"
local partitioner = require "sediment.topic.partitioner"
local text = require "sediment.changelog.text"

local keys = {}

local REDEFINED = "the table's primary key has changed from (%s) to (%s), so its rows cannot be "
  .. "matched. Take a new snapshot into a new topic, and mirror that to a new target"

keys.COLLIDED = "a row's primary key has changed to one that another row still had, as a "
  .. "deferrable key allows, so rows may be missing. To restore them, take a new snapshot"

local function escape(name)
  return (name:gsub("[^%w_]", function(c) return ("%%%02X"):format(c:byte()) end))
end

-- The names, with whatever else changes the text of an equal value.
local function columns_of(parts)
  local fields, words = parts.schema and parts.schema.plan.schema.fields, {}
  for i, name in ipairs(parts.names) do
    local field = type(fields) == "table" and fields[i]
    local scale = type(field) == "table" and type(field.parameters) == "table"
      and tonumber(field.parameters.scale or "")
    words[i] = escape(name) .. ((scale or 0) ~= 0 and (":%.0f"):format(scale) or "")
  end
  return table.concat(words, ",")
end

--- Equal for keys whose bytes are equal whenever their values are.
---@param bytes string
---@param parts? sediment.changelog.key
---@return string
function keys.shape(bytes, parts)
  if bytes:byte() == 0 then return core.digest("", { { key = bytes:sub(1, 5) } }) end
  if parts and parts.schema then return parts.schema.id end
  local marks = {}
  for i, raw in ipairs(parts and parts.values or { bytes }) do
    marks[i] = (parts and escape(parts.names[i]) or "") .. (raw:byte() == 34 and "'" or "=")
  end
  return table.concat(marks)
end

--- Sets `state.moves` unless all of a row's events so far are known to be in one partition.
---@param state { shape: string?, moves: integer? }
---@param record table
---@param parts? sediment.changelog.key
---@param count integer of the source's partitions
function keys.note_place(state, record, parts, count)
  if state.moves then return end
  local shape = count == 1 and "1" or keys.shape(record.key, parts) .. ":" .. count
  state.shape = state.shape or shape
  local is_usual = shape == state.shape
    and (count == 1 or partitioner.partition("murmur2", record.key, count) == record.partition)
  state.moves = not is_usual and 1 or nil
end

local function is_renamed(before, now, change)
  local old_name, old_scale = before:match "^([^,:]*)(:?[^,]*)$"
  if not old_name or now:match "^[^,:]*(:?[^,]*)$" ~= old_scale then return false end
  for _, name in ipairs(change.row and text.split(change.row) or {}) do
    if escape(name) == old_name then return false end
  end
  return true
end

--- Raises if a key is made of other columns than those before it.
---@param state { columns: string? }
---@param parts sediment.changelog.key
---@param change sediment.changelog.change
---@param cache table keeps the columns of the last schema
function keys.check_columns(state, parts, change, cache)
  if not parts.schema or cache.schema ~= parts.schema then
    cache.schema, cache.columns = parts.schema, columns_of(parts)
  end
  local before, now = state.columns, cache.columns
  if before and before ~= now and not is_renamed(before, now, change) then
    text.reject(REDEFINED, before, now)
  end
  state.columns = change.row and now or before or now
end

return keys
