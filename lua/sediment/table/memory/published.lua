-- What an in-memory table looked like before the update that is changing it.
--
-- An update changes the table in place, and may yield. Until it ends, `before` has the old entry of
-- each key that it has changed, and everyone but its own callbacks reads those. Most updates end
-- before anyone looks, so the old entries go into a flat undo log, and are indexed on demand.
--
-- If a reader could miss a change that on_change has reported, the changes wait in a redo log until
-- the update is published. The roles then swap: everyone reads the table, while on_change reads
-- `before`, which the redo log advances record by record.
local index_keys = require "sediment.table.memory.index.keys"
local origins = require "sediment.table.memory.origins"
local lock = require "sediment.table.update.lock"

local published = {}

local ABSENT = {}
local FIELDS = 7 -- of a row of the undo log: key, value, offset, timestamp, partition, text, extras
local REDO_FIELDS = FIELDS + 3 -- the new entry, the old value, a partition and its position
local SHORT_LOG = 4096

---@class sediment.table.before
---@field entries table<string, table> value, partition, offset, timestamp, deadline, text, places
---@field groups table<string, table<any, table<string, true>>> the keys that those have had there
---@field undo any[] the rows that are not in `entries` yet
---@field size integer of `undo`
---@field live integer
---@field positions table<integer, integer>
---@field redo any[]|false
---@field queued integer the size of `redo`
---@field reported integer how much of that on_change has been called for
---@field redone integer how much of that is in `entries`
---@field is_complete boolean the update has ended, so only reporting remains
---@field is_published boolean set together with the first call of on_change

---@param tbl table
---@return boolean
function published.has_changes(tbl)
  return tbl.before and (tbl.before.size > 0 or next(tbl.before.entries) ~= nil)
end

--- Call before an update, and with on_change also after each cut, which may add a transaction. An
--- earlier update may have left `before` set.
---@param update sediment.table.update
---@param has_callbacks boolean
function published.retain(update, has_callbacks)
  local tbl, before = update.tbl, update.tbl.before
  if not tbl.is_open or before and (before.redo or not tbl.on_change) then return end
  local may_yield = tbl.pace and not update.is_short or tbl.log.waits_on_network
  local may_defer = may_yield and not published.has_changes(tbl) -- They may be part of a batch.
  local must_hide = may_defer or tbl.log.hides_partial_round(tbl, tbl.positions)
  if not must_hide and (before or not has_callbacks) then return end
  local positions = {}
  for p, position in pairs(tbl.positions) do positions[p] = position end
  tbl.before = {
    entries = {}, groups = {}, undo = {}, size = 0, live = tbl.live, positions = positions,
    redo = must_hide and tbl.on_change and {}, queued = 0, reported = 0, redone = 0,
    is_complete = false, is_published = false,
  }
end

--- Shows the table as it is now, or lets the first call of on_change do that.
---@param tbl table
function published.publish(tbl)
  local before = tbl.before ---@type sediment.table.before|false
  if before and before.reported < before.queued then
    before.is_complete = true
  else
    tbl.before = false
  end
end

--- A failed update shows the records that it has applied, unless they may be part of a transaction.
---@param tbl table
---@param has_raised boolean
---@param is_within_cut boolean
function published.after_failure(tbl, has_raised, is_within_cut)
  local before = tbl.before ---@type sediment.table.before|false
  if not before then return end
  local is_reported = tbl.on_change and not before.redo and is_within_cut
  if is_reported or not tbl.log.hides_partial_round(tbl, before.positions, has_raised) then
    published.publish(tbl)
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

local function set_entry(before, key, entry)
  before.entries[key] = entry
  for name, places in pairs(entry.places or ABSENT) do
    local groups = before.groups[name] or {}
    for place in index_keys.each(places) do
      before.groups[name], groups[place] = groups, groups[place] or {}
      groups[place][key] = true
    end
  end
end

--- Returns the old entries by key. The first row of a key has its published entry.
---@param before sediment.table.before
---@return table<string, table>
function published.entries(before)
  local entries, undo = before.entries, before.undo
  for row = 1, before.size, FIELDS do
    if not entries[undo[row]] then set_entry(before, undo[row], entry_at(undo, row)) end
  end
  for row = before.redone + 1, before.reported, REDO_FIELDS do
    set_entry(before, before.redo[row], entry_at(before.redo, row))
  end
  before.size, before.redone = 0, before.reported
  return entries
end

--- The keys whose old entries may be in a group of an index, or without `name` in the table.
---@param before sediment.table.before
---@param name? string
---@param place? any
---@return table<string, any>
function published.old_keys(before, name, place)
  local entries = published.entries(before)
  return not name and entries or (before.groups[name] or ABSENT)[place] or ABSENT
end

local function extras_of(tbl, key)
  local deadline, is_edited = tbl.origins.deadlines[key], tbl.edited[key]
  if not (deadline or is_edited or tbl.indexes) then return false end
  if not tbl.indexes then return { deadline = deadline, is_edited = is_edited } end
  local places = {}
  for name, index in pairs(tbl.indexes) do places[name] = index.places[key] end
  return { deadline = deadline, is_edited = is_edited, places = places }
end

local function write_row(rows, n, tbl, key, value)
  local offset, timestamp, p = false, false, false ---@type any, any, any
  -- Locating a key from a bulk load takes a scan, which is left to a reader that needs it.
  if tbl.origins.slots[key] then
    offset, timestamp, p = origins.get(tbl.origins, tbl.values, key)
  end
  if value == nil then value = ABSENT end
  rows[n + 1] = key
  rows[n + 2] = value
  rows[n + 3] = offset
  rows[n + 4] = timestamp
  rows[n + 5] = p
  rows[n + 6] = tbl.texts and tbl.texts[key] or false
  rows[n + 7] = extras_of(tbl, key)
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
  write_row(before.undo, before.size, tbl, key, value)
  before.size = before.size + FIELDS
end

--- Call after a key has changed. Returns false if on_change is to be called at once.
---@param tbl table
---@param key string
---@param value any
---@param old any
---@param p? integer the partition of the record that was applied
---@return boolean
function published.defer_change(tbl, key, value, old, p)
  local before = tbl.before ---@type sediment.table.before|false
  local redo = before and before.redo
  if not (before and redo) then return false end
  local n = before.queued
  write_row(redo, n, tbl, key, value)
  if old == nil then old = ABSENT end
  redo[n + 8], redo[n + 9], redo[n + 10] = old, p or false, tbl.positions[p] or false
  before.queued = n + REDO_FIELDS
  return true
end

--- The number of changes that wait for on_change.
---@param tbl table
---@return integer
function published.unreported(tbl)
  local before = tbl.before ---@type sediment.table.before|false
  return before and math.floor((before.queued - before.reported) / REDO_FIELDS) or 0
end

--- Advances `before` by the next of those changes.
---@param before sediment.table.before
---@return string key, any value, any old
function published.take_change(before)
  local redo, n = before.redo --[[@as any[] ]], before.reported
  local value, old, p = redo[n + 2], redo[n + 8], redo[n + 9]
  if rawequal(value, ABSENT) then value, before.live = nil, before.live - 1 end
  if rawequal(old, ABSENT) then old, before.live = nil, before.live + 1 end
  if p then before.positions[p] = redo[n + 10] end
  before.reported = n + REDO_FIELDS
  return redo[n + 1], value, old
end

--- Returns `before`, unless the caller must read the table itself.
---@param tbl table
---@return sediment.table.before|false
function published.view(tbl)
  local before = tbl.before
  -- Until the update is published it is the other readers, and afterwards its own callbacks.
  return before and lock.is_running(tbl) == before.is_published and before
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
  local entries = published.entries(before)
  for key in pairs(size < before.queued and group or entries) do -- whichever is likely smaller
    if group[key] and entries[key] then size = size - 1 end
  end
  for key in pairs(published.old_keys(before, name, place)) do
    if published.is_member(entries[key], name, place) then size = size + 1 end
  end
  return size
end

return published
