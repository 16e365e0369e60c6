-- What an in-memory table looked like before the update that is changing it.
--
-- An update changes the table in place, and may yield. Until it ends, `before` has the old entry of
-- each key that it has changed, and everyone but its own callbacks reads those. Most updates end
-- before anyone looks, so the old entries go into a flat undo log, and are indexed on demand.
local index_keys = require "sediment.table.memory.index.keys"
local origins = require "sediment.table.memory.origins"
local lock = require "sediment.table.update.lock"

local published = {}

local ABSENT = {}
local FIELDS = 7 -- of a row of the undo log: key, value, offset, timestamp, partition, text, extras
local SHORT_LOG = 4096

---@class sediment.table.before
---@field entries table<string, table> value, partition, offset, timestamp, deadline, text, places
---@field undo any[] the rows that are not in `entries` yet
---@field size integer of `undo`
---@field live integer
---@field positions table<integer, integer>

--- Call before an update. An earlier one may have left `before` set.
---@param tbl table
---@param may_pause boolean whether the update can yield or raise
function published.retain(tbl, may_pause)
  if tbl.before or not tbl.is_open then return end
  if not (may_pause or tbl.log.hides_partial_round(tbl, tbl.positions)) then return end
  local positions = {}
  for p, position in pairs(tbl.positions) do positions[p] = position end
  tbl.before = { entries = {}, undo = {}, size = 0, live = tbl.live, positions = positions }
end

--- A failed update shows the records that it has applied, unless they may be part of a transaction.
---@param tbl table
---@param has_raised boolean
function published.after_failure(tbl, has_raised)
  local before = tbl.before ---@type sediment.table.before|false
  if before and not tbl.log.hides_partial_round(tbl, before.positions, has_raised) then
    tbl.before = false
  end
end

local function entry_at(undo, row)
  local value, extras = undo[row + 1], undo[row + 6] or ABSENT
  if rawequal(value, ABSENT) then return ABSENT end
  return {
    value = value, offset = undo[row + 2] or nil, timestamp = undo[row + 3],
    partition = undo[row + 4], text = undo[row + 5] or nil,
    deadline = extras.deadline, is_edited = extras.is_edited, places = extras.places,
  }
end

--- Returns the old entries by key. The first row of a key has its published entry.
---@param before sediment.table.before
---@return table<string, table>
function published.entries(before)
  local entries, undo = before.entries, before.undo
  for row = 1, before.size, FIELDS do
    local key = undo[row]
    entries[key] = entries[key] or entry_at(undo, row)
  end
  before.size = 0
  return entries
end

local function extras_of(tbl, key)
  local deadline, is_edited = tbl.origins.deadlines[key], tbl.edited[key]
  if not (deadline or is_edited or tbl.indexes) then return false end
  if not tbl.indexes then return { deadline = deadline, is_edited = is_edited } end
  local places = {}
  for name, index in pairs(tbl.indexes) do places[name] = index.places[key] end
  return { deadline = deadline, is_edited = is_edited, places = places }
end

--- Call before a key changes while `before` is set.
---@param tbl table
---@param key string
---@param value any its present one
function published.save(tbl, key, value)
  local before = tbl.before ---@type sediment.table.before
  -- A longer log has keys that repeat, and would grow with the number of records.
  if before.size > (SHORT_LOG + before.live + tbl.live) * FIELDS then published.entries(before) end
  if before.entries[key] then return end
  local offset, timestamp, p = false, false, false ---@type any, any, any
  -- Locating a key from a bulk load takes a scan, which is left to a reader that needs it.
  if tbl.origins.slots[key] then
    offset, timestamp, p = origins.get(tbl.origins, tbl.values, key)
  end
  if value == nil then value = ABSENT end
  local undo, n = before.undo, before.size
  undo[n + 1] = key
  undo[n + 2] = value
  undo[n + 3] = offset
  undo[n + 4] = timestamp
  undo[n + 5] = p
  undo[n + 6] = tbl.texts and tbl.texts[key] or false
  undo[n + 7] = extras_of(tbl, key)
  before.size = n + FIELDS
end

--- Returns `before`, unless the caller must read the table itself.
---@param tbl table
---@return sediment.table.before|false
function published.view(tbl)
  return tbl.before and not lock.is_running(tbl) and tbl.before
end

local function locate_loaded(tbl, before)
  local rows, position = origins.rows(tbl.origins, 0), before.positions[0] or 0
  for row = 1, rows.size, 3 do
    local entry = rows[row] and before.entries[rows[row]]
    local lacks_origin = entry and entry ~= ABSENT and not entry.offset
    if lacks_origin and rows[row + 1] < position then
      entry.offset, entry.timestamp, entry.partition = rows[row + 1], rows[row + 2], 0
    end
  end
end

--- Returns the entry that the caller must see instead of the table's, or nil.
---@param tbl table
---@param key string
---@param with_origin? boolean
---@return table?
function published.entry(tbl, key, with_origin)
  local before = published.view(tbl)
  if not before then return nil end
  local entry = published.entries(before)[key]
  if not entry or entry == ABSENT then return entry end
  local must_decode = entry.is_edited and entry.text -- edited_values.lua
  if (with_origin or must_decode) and not entry.offset then locate_loaded(tbl, before) end
  if must_decode then
    entry.value, entry.is_edited = tbl.decode(entry.text, key, entry.partition, entry.offset), nil
  end
  return entry
end

--- Whether an old entry is in a group of an index, or without `name` in the table.
---@param entry table
---@param name? string
---@param place? any
---@return boolean
function published.is_member(entry, name, place)
  if entry.value == nil then return false end
  if not name then return true end
  return index_keys.has(entry.places[name], place)
end

--- Corrects the present size of a group of an index.
---@param tbl table
---@param group table<string, true>
---@param size integer
---@param name string
---@param place any
---@return integer
function published.group_size(tbl, group, size, name, place)
  local before = published.view(tbl)
  if not before then return size end
  for key, entry in pairs(published.entries(before)) do
    if published.is_member(entry, name, place) then size = size + 1 end
    if group[key] then size = size - 1 end
  end
  return size
end

return published
