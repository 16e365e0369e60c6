-- What an in-memory table looked like before the update that is changing it.
--
-- An update changes the table in place, and may yield. Until it ends, `before` has the old entry of
-- each key that it has changed, and everyone but its own callbacks reads those.
local core = require "sediment.core"
local origins = require "sediment.table.origins"
local turn = require "sediment.table.memory.turn"

local published = {}

local ABSENT = {}

---@class sediment.table.before
---@field entries table<string, table> value, partition, offset, timestamp, deadline, text, places
---@field live integer
---@field positions table<integer, integer>

local function has_transaction(self, positions)
  for p = 0, self.is_local and not self.life.closed and self.partitions - 1 or -1 do
    if core.has_transaction(self.topic, p, positions[p] or 0) then return true end
  end
  return false
end

--- Call before an update. An earlier one may have left `before` set.
---@param self table
---@param may_pause boolean whether the update can yield or raise
function published.retain(self, may_pause)
  if self.before or not self.is_open then return end
  if not (may_pause or has_transaction(self, self.positions)) then return end
  local positions = {}
  for p, position in pairs(self.positions) do positions[p] = position end
  self.before = { entries = {}, live = self.live, positions = positions }
end

--- A failed update shows the records that it has applied, unless they may be part of a transaction.
---@param self table
function published.after_failure(self)
  local before = self.before ---@type sediment.table.before|false
  if before and not has_transaction(self, before.positions) then self.before = false end
end

--- Call before a key changes while `before` is set.
---@param self table
---@param key string
---@param value any its present one
function published.save(self, key, value)
  local entries = self.before.entries
  if entries[key] then return end
  if value == nil then
    entries[key] = ABSENT
    return
  end
  local offset, timestamp, p
  -- Locating a key from a bulk load takes a scan, which is left to a reader that needs it.
  if self.origins.slots[key] then
    offset, timestamp, p = origins.get(self.origins, self.values, key)
  end
  local entry = { value = value, offset = offset, timestamp = timestamp, partition = p }
  entry.deadline, entry.is_lent = self.origins.deadlines[key], self.lent[key]
  entry.text = self.texts and self.texts[key] or nil
  if self.indexes then
    entry.places = {}
    for name, index in pairs(self.indexes) do entry.places[name] = index.places[key] end
  end
  entries[key] = entry
end

--- Returns `before`, unless the caller must read the table itself.
---@param self table
---@return sediment.table.before|false
function published.view(self)
  return self.before and not turn.is_running(self) and self.before
end

local function locate_loaded(self, before)
  local rows, position = origins.rows(self.origins, 0), before.positions[0] or 0
  for row = 1, rows.size, 3 do
    local entry = rows[row] and before.entries[rows[row]]
    if entry and entry ~= ABSENT and not entry.offset and rows[row + 1] < position then
      entry.offset, entry.timestamp, entry.partition = rows[row + 1], rows[row + 2], 0
    end
  end
end

--- Returns the entry that the caller must see instead of the table's, or nil.
---@param self table
---@param key string
---@param with_origin? boolean
---@return table?
function published.entry(self, key, with_origin)
  local before = published.view(self)
  local entry = before and before.entries[key]
  if not (before and entry) or entry == ABSENT then return entry or nil end
  local must_decode = entry.is_lent and entry.text -- lending.lua
  if (with_origin or must_decode) and not entry.offset then locate_loaded(self, before) end
  if must_decode then
    entry.value, entry.is_lent = self.decode(entry.text, key, entry.partition, entry.offset), nil
  end
  return entry
end

--- Whether an old entry is in a group of an index, or without `name` in the table.
---@param entry table
---@param name? string
---@param place? any
---@return boolean
function published.is_member(entry, name, place)
  return entry.value ~= nil and (not name or place ~= nil and entry.places[name] == place)
end

--- Corrects the present size of a group of an index.
---@param self table
---@param group table<string, true>
---@param size integer
---@param name string
---@param place any
---@return integer
function published.group_size(self, group, size, name, place)
  local before = published.view(self)
  for key, entry in pairs(before and before.entries or ABSENT) do
    size = size + (published.is_member(entry, name, place) and 1 or 0) - (group[key] and 1 or 0)
  end
  return size
end

return published
