-- A view of a shared table for a change feed: its pinned file (csrc/lua/table/pin.c), and how
-- far it had read each partition.

---@class sediment.table.view
---@field pin any false if the table had no file
---@field heap_end integer
---@field partitions integer
---@field is_expiring boolean some keys below a log start were not dropped yet
---@field is_skewed boolean a writer was so busy that the positions may be later than `heap_end`
---@field is_abridged boolean a rewrite has dropped some of the changes that follow from the heap
---@field overlay table|false if there was one, the file alone does not describe the table
---@field own table<integer, table> copies of the overlay's partitions
---@field build integer?
---@field topic any
local View = {}
View.__index = View

local NONE = {}
local UNREAD = { position = 0, checked = 0, start = 0, purge_floor = -1 }

local function new(topic, overlay, pin, heap_end, partitions, build, is_expiring, is_skewed,
  is_abridged)
  local self = setmetatable({
    topic = topic, overlay = overlay, own = NONE, pin = pin or false, heap_end = heap_end or 0,
    partitions = partitions or 0, build = build, is_expiring = is_expiring or false,
    is_skewed = is_skewed or false, is_abridged = is_abridged or false,
  }, View)
  if not overlay then return self end
  self.own, self.is_skewed = {}, false
  for p, own in pairs(overlay.partitions) do
    self.own[p] = {
      position = own.position, checked = own.checked, start = own.start,
      purge_floor = own.purge_floor, read_at = own.read_at,
    }
    self.partitions = math.max(self.partitions, p + 1)
  end
  return self
end

local function pinned(topic, overlay, pin, ...) return pin and new(topic, overlay, pin, ...) end

--- Before the table had any key.
---@return sediment.table.view
function View.empty() return new(false, false) end

---@param tbl table
---@return sediment.table.view|false false if the table must be updated first
function View.of(tbl)
  local source = tbl.source
  if not source then return false end
  if source == tbl.map then return pinned(tbl.topic, false, source:pin()) end
  if not source.base then return new(tbl.topic, source) end
  return pinned(tbl.topic, source, source.base:pin())
end

--- The present state of the same file.
---@return sediment.table.view|false
function View:again() return pinned(self.topic, false, self.pin:again()) end

--- An overlay shows the file wherever that is ahead of it.
---@param p integer
---@return integer position, integer checked, integer start, integer purge_floor
function View:partition(p)
  local position, checked, start, floor
  if self.pin then position, checked, start, floor = self.pin:partition(p) end
  if not position then position, checked, start, floor = 0, 0, 0, -1 end
  local own = self.own[p] or UNREAD
  return math.max(position, own.position), math.max(checked, own.checked),
    math.max(start, own.start, 0), math.max(floor, own.purge_floor)
end

--- When a cluster's partition had been read to its position, by the monotonic clock.
---@param tbl table
---@param p integer
---@return number?
function View:read_at(tbl, p)
  if self.own[p] then return self.own[p].read_at end
  if not (tbl.log.read_at and self.pin) then return nil end
  local read_ms = select(5, self.pin:partition(p))
  if not read_ms then return nil end
  return tbl.log.read_at(tbl, read_ms)
end

--- A key's entry at this view or later. Without an overlay it comes from the pinned file, whose
--- heap then lists any change since. The value is false if the file or overlay is unusable.
---@param key string
---@return string|false|nil value, integer? offset, integer? partition
---@return integer? timestamp, integer? deadline
function View:entry(key)
  if not self.overlay then
    local value, offset, p, _, _, timestamp, deadline = self.pin:find(key)
    return value, offset, p, timestamp, deadline
  end
  local value, offset, timestamp, p, deadline = self.overlay:entry(key)
  return value, offset, p, timestamp, deadline
end

--- Whether the key may have records in other partitions than `p`.
---@param key string
---@param p integer
---@return boolean
function View:is_spread(key, p)
  local value, holder, is_extended, _
  if self.overlay then
    holder, is_extended = self.overlay:locate(key)
  else
    value, _, holder, _, is_extended = self.pin:find(key)
  end
  if value == false or is_extended then return true end
  return holder ~= nil and holder ~= p
end

-- A number that changes when the file or the overlay is rebuilt after a key removal.
local function key_removals(self)
  local sum = self.overlay and self.overlay.key_removals or 0
  if not self.pin then return sum end
  for p = 0, self.partitions - 1 do
    local _, _, _, _, _, count = self.pin:partition(p)
    sum = sum + (count or 0)
  end
  return sum
end

--- Whether only the records between the views have changed the table, and whether there are
--- any. Both are of one topic.
---@param later sediment.table.view
---@return boolean is_continuous, boolean? has_records
function View:leads_to(later)
  local is_rebuilt = self.build ~= later.build or self.overlay ~= later.overlay
  if is_rebuilt and key_removals(self) ~= key_removals(later) then return false end
  local has_records = false
  for p = 0, math.max(self.partitions, later.partitions) - 1 do
    local from, _, old_start, old_floor = self:partition(p)
    local to, _, start, floor = later:partition(p)
    if to < from or start ~= old_start then return false end
    if floor ~= old_floor and later.partitions > 1 then return false end
    if to > from then has_records = true end
  end
  return not self.is_expiring, has_records
end

--- Whether the file had applied that offset.
---@param p integer
---@param offset integer
---@return boolean
function View:has_applied(p, offset)
  if not self.pin then return false end
  return (self.pin:partition(p) or 0) > offset
end

--- Whether the file has that record of the key or a later one, and so will show its deletion.
---@param key string
---@param p integer
---@param offset integer
---@return boolean
function View:covers(key, p, offset)
  if not self:has_applied(p, offset) then return false end
  return self.pin:find(key) and true or false
end

function View:close()
  if self.pin then self.pin:close() end
end

return View
