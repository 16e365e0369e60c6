-- Lists the changes of a shared table, whichever process applied them, in constant memory.
--
-- A cursor has reported everything up to one view, its base. A round takes it to a later one,
-- the goal, in the first of three ways that is possible:
--
--   1. Within one file, it reads the heap, which lists the changes of the winning values.
--   2. Across files, or through an overlay, it reads the log between the two views.
--   3. If the log may have lost a deletion, it compares the base's file with the table.
--
-- The third works because each key that was last reported with a value is live in the base's file,
-- has changed there since the base, or is in `beside_file`.
--
-- A phase is a function that does a bounded step, and returns as Cursor:next does. Only `fetch`
-- yields, and it changes nothing before its last yield.
local Deadlines = require "sediment.table.shared.changes.deadlines"
local View = require "sediment.table.shared.changes.view"
local backend = require "sediment.table.backend"
local expiry = require "sediment.table.rules.expiry_events"
local fetch = require "sediment.table.shared.changes.fetch"
local reclaimed = require "sediment.table.shared.changes.reclaimed"

---@class sediment.table.cursor
---@field base sediment.table.view
---@field goal any a view during a round, otherwise false
---@field [string] any
local Cursor = {}
Cursor.__index = Cursor

-- Beyond this many, the values of keys that are already deleted again are not reported.
local BESIDE_FILE_MAX = 10000

local NONE = {}
local choose_goal, begin

local function has_prefix(self, key) return key:sub(1, #self.prefix) == self.prefix end

local function forget(self, key)
  if not self.beside_file[key] then return end
  self.beside_file[key], self.beside_file_count = nil, self.beside_file_count - 1
end

local function track(self, key, value, offset, p)
  forget(self, key)
  if value and not self.goal:covers(key, p, offset) then
    self.beside_file[key], self.beside_file_count = { p, offset }, self.beside_file_count + 1
  end
end

-- Call once for each change, even if its value is skipped. Cursor:next reports `expired` first.
local function note_change(self, key, value, offset, p, timestamp, deadline)
  local last = self.deadlines:replace(self, key, value and deadline or nil, offset, p)
  if value and expiry.precedes(self.tbl, last, timestamp, deadline) then self.expired = key end
end

local function report(self, key, value, offset, p)
  track(self, key, value, offset, p)
  return true, key, value, offset, p
end

-- A comparison can report a deletion that came after its goal. The next round therefore omits
-- superseded values, which would seem to bring that key back.
local function is_superseded(self, key, value, offset, p)
  if not (value and self.follows_comparison) then return false end
  local current, its_offset, holder = self.goal:entry(key)
  if current == false then return false end
  if its_offset == offset and holder == p then return false end
  self.may_differ_from_base = true
  return true
end

local function enter(self, phase, at)
  self.phase, self.at = phase, at or 0
  return true
end

local function keys_of(self, set)
  local keys = {}
  for key in pairs(set) do
    if has_prefix(self, key) then keys[#keys + 1] = key end
  end
  return keys
end

local function private_keys(self)
  if not self.goal.overlay then return {} end
  return keys_of(self, self.goal.overlay.records)
end

local function close_older(self)
  while self.older[1] do table.remove(self.older):close() end
end

---@param self sediment.table.cursor
local function reach_goal(self, by_heap)
  local base, goal = self.base, self.goal
  local has_file_changed = goal.heap_end ~= base.heap_end or goal.build ~= base.build
  self.deadlines:reach_goal(goal, has_file_changed)
  if has_file_changed then
    for key, version in pairs(self.beside_file) do
      if goal:covers(key, version[1], version[2]) then forget(self, key) end
    end
    if self.beside_file_count == 0 and base.overlay then self.beside_file = {} end
  end
  base:close()
  close_older(self)
  self.base, self.goal, self.batch, self.keys, self.listed = goal, false, NONE, NONE, NONE
  self.is_exact, self.may_differ_from_base = not (goal.overlay or goal.is_abridged), false
  self.is_ahead = goal.is_skewed and not by_heap
  self.follows_comparison, self.has_compared = self.has_compared, false
  return enter(self, false)
end

-- The goal's file may be all that has some of the reported keys.
local function change_goal(self)
  self.older[#self.older + 1], self.goal, self.may_differ_from_base = self.goal, false, true
  return enter(self, choose_goal)
end

---@param self sediment.table.cursor
local function resync(self)
  self.base:close()
  self.goal:close()
  close_older(self)
  self.base, self.goal, self.beside_file, self.beside_file_count = View.empty(), false, {}, 0
  self.is_exact, self.may_differ_from_base, self.deadlines = false, false, Deadlines.new(self.tbl)
  enter(self, choose_goal)
  return "resync"
end

-- A cluster's table is rebuilt when its topic is recreated, and keeps its handle.
local function is_same_topic(self, base)
  local goal = self.goal
  if base.topic ~= goal.topic then return false end
  if self.tbl.log.pins_topic then return true end
  return base.build == goal.build and base.overlay == goal.overlay
end

-- Comparing ---------------------------------------------------------------------------------------

local function was_reported(self, key, value, offset, p)
  local base, version = self.base, self.beside_file[key]
  if self.may_differ_from_base or not is_same_topic(self, base) then return false end
  if version then
    if version.is_unreported then return false end
    return version[1] == p and version[2] == offset
  end
  if not base.pin then return false end
  local may_hide_file = base.overlay and self.goal.partitions > 1
  if may_hide_file then return false end
  local old, its_offset, its_partition, is_old = base.pin:find(key)
  if not is_old then return false end
  local is_same_record = its_offset == offset and its_partition == p
  return is_same_record and old == value
end

-- A record past the goal is left to the next round, so that no value follows a newer one.
local function compare_value(self, key)
  local value, offset, p, timestamp, deadline = self.goal:entry(key)
  if not value then return value == nil end
  if offset >= self.goal:partition(p) then
    self.deadlines:carry(self.base, key)
    return true
  end
  note_change(self, key, value, offset, p, timestamp, deadline)
  local is_known = was_reported(self, key, value, offset, p)
  track(self, key, value, offset, p)
  if is_known then return true, nil, value, offset, p end
  return true, key, value, offset, p
end

local function compare_absence(self, key)
  local value, offset, p = self.goal:entry(key)
  if value == nil then
    self.has_compared = true
    note_change(self, key)
    return report(self, key)
  end
  if value and not self.beside_file[key] then -- Its value may be left to the next round.
    track(self, key, value, offset, p)
    if self.beside_file[key] then self.beside_file[key].is_unreported = true end
  end
  return value ~= false
end

local function advance(self, at, ...)
  self.at = at
  return ...
end

local function values_beside_file(self)
  local key = self.keys[self.at + 1]
  if not key then return reach_goal(self) end
  return advance(self, self.at + 1, compare_value(self, key))
end

local function values_in_file(self)
  local at, key
  if self.goal.pin then at, key = self.goal.pin:next(self.at, self.prefix, true) end
  if at == false then return false end
  if not at then return enter(self, values_beside_file) end
  if not key or self.listed[key] then return advance(self, at, true) end
  return advance(self, at, compare_value(self, key))
end

local function list_values(self)
  self.keys, self.listed = private_keys(self), {}
  for _, key in ipairs(self.keys) do self.listed[key] = true end
  return enter(self, values_in_file)
end

local function deletions_beside_file(self)
  local key = self.keys[self.at + 1]
  if not key then return list_values(self) end
  if not self.beside_file[key] then return advance(self, self.at + 1, true) end
  return advance(self, self.at + 1, compare_absence(self, key))
end

-- Whether the base may have had the key. An overlay can show another version than the file.
local function may_be_reported(base, value, offset, p, is_old, is_extended)
  if not is_old then return true end
  if is_extended and base.overlay then return true end
  if value == nil then return false end
  return base.is_expiring or offset >= select(3, base:partition(p))
end

local function is_unchanged(self, base)
  local is_continuous, has_records = base:leads_to(self.goal)
  if has_records then return false end
  return is_continuous and is_same_topic(self, base)
end

local function deletions_in_file(self)
  local base = self.older[self.scanned] or self.base
  local at, key, value, offset, p, is_old, is_extended
  if base.pin then
    at, key, value, offset, p, is_old, is_extended = base.pin:next(self.at, self.prefix, true)
  end
  if at == false and not is_unchanged(self, base) then return resync(self) end
  if not at then
    self.scanned = self.scanned + 1
    if self.older[self.scanned] then return enter(self, deletions_in_file) end
    self.keys = keys_of(self, self.beside_file)
    return enter(self, deletions_beside_file)
  end
  if key and may_be_reported(base, value, offset, p, is_old, is_extended) then
    return advance(self, at, compare_absence(self, key))
  end
  return advance(self, at, true)
end

local function compare(self)
  self.scanned, self.batch = 0, NONE
  return enter(self, deletions_in_file)
end

-- Reading the log ---------------------------------------------------------------------------------

-- Where a key has records in several partitions, the winner's record reports it. Any other record
-- matters only if it may have uncovered an older one.
local function report_winner(self, key, text, offset, p, ...)
  local value, its_offset, holder, timestamp, deadline = self.goal:entry(key)
  if value == false then return false end
  if not value then
    note_change(self, key, nil, offset, p)
    return report(self, key, nil, offset, p)
  end
  if holder == p and text then note_change(self, key, text, offset, p, ...) end
  -- The winner may be dated before the deadline, so that only this tombstone shows the expiry.
  if not text and expiry.precedes(self.tbl, self.deadlines:last(self.base, key), (...)) then
    note_change(self, key, nil, offset, p)
    self.expired = key
  end
  local is_own = holder == p and its_offset == offset
  if not is_own then
    if its_offset >= self.base:partition(holder) then return true end
    note_change(self, key, value, its_offset, holder, timestamp, deadline)
  end
  return report(self, key, value, its_offset, holder)
end

-- Whether `beside_file` has no room for a value whose key is already deleted again.
local function must_skip(self, key, offset, p)
  if self.beside_file_count < BESIDE_FILE_MAX or self.beside_file[key] then return false end
  return self.goal:has_applied(p, offset) and not self.goal:covers(key, p, offset)
end

local function report_record(self, key, value, offset, p, ...)
  if self.goal.partitions > 1 then
    self.may_differ_from_base = true
    if self.goal:is_spread(key, p) then return report_winner(self, key, value, offset, p, ...) end
  end
  note_change(self, key, value, offset, p, ...)
  if is_superseded(self, key, value, offset, p) then return true end
  if value and must_skip(self, key, offset, p) then return true end
  return report(self, key, value, offset, p)
end

local function read_log(self)
  local batch, i, p = self.batch, self.at, self.partition
  if batch[i + 1] then
    local key, value, offset = batch[i + 1], batch[i + 2] or nil, batch[i + 3]
    local timestamp, deadline = batch[i + 4], batch[i + 5] or nil
    return advance(self, i + 5, report_record(self, key, value, offset, p, timestamp, deadline))
  end
  local from, to = batch.position or self.base:partition(p), self.goal:partition(p)
  if batch.position and from >= to then
    self.partition, self.batch = p + 1, NONE
    if self.partition < self.goal.partitions then return enter(self, read_log) end
    return reach_goal(self)
  end
  local goal = self.goal
  local fetched = backend.unless_closed(self.tbl, fetch, self.base, p, from, to, self.prefix)
  -- Another coroutine may have moved the cursor during the fetch.
  local is_same_round = self.goal == goal and self.phase == read_log
  local is_same_place = self.batch == batch and self.partition == p
  if not (is_same_round and is_same_place) then return true end
  if not fetched then return compare(self) end
  self.batch = fetched
  return enter(self, read_log)
end

local function find_reclaimed(self)
  local at, has_any = reclaimed.search(self)
  if has_any then return compare(self) end
  if at then return enter(self, find_reclaimed, at) end
  return enter(self, read_log)
end

-- Whether the records between the base and the goal are all that has to be reported.
local function can_read_log(self)
  local base, goal = self.base, self.goal
  if not is_same_topic(self, base) then return false end
  if not base:leads_to(goal) then return false end
  local loses_file = base.pin and not goal.pin -- Its keys must move to `beside_file`.
  if loses_file then return false end
  local has_changed_goal = self.older[1] ~= nil
  return not (has_changed_goal or base.is_skewed)
end

function choose_goal(self)
  self.goal = View.of(self.tbl)
  if not self.goal then return false end
  if not can_read_log(self) then return compare(self) end
  self.partition, self.batch = 0, NONE
  if reclaimed.is_possible(self) then return enter(self, find_reclaimed) end
  return enter(self, read_log)
end

-- Reading the heap --------------------------------------------------------------------------------

local function is_in_view(self)
  local tbl = self.tbl
  if tbl.source ~= tbl.map then return false, false end
  return self.base.pin:compare(tbl.map)
end

local function is_repeated(self, offset, p)
  if not self.is_ahead then return false end
  return offset < self.base:partition(p) and self.base:leads_to(self.goal)
end

---@param self sediment.table.cursor
local function read_heap(self)
  local at, key, value, offset, p, _, is_extended, timestamp, deadline, linked, is_in_span =
    self.goal.pin:next(self.at, self.prefix)
  if at then
    self.at = at
    if not key then return true end
    local last = self.deadlines:replace_linked(key, deadline, linked, is_in_span)
    if not is_extended and is_repeated(self, offset, p) then return true end
    if value and expiry.precedes(self.tbl, last, timestamp, deadline) then self.expired = key end
    if is_superseded(self, key, value, offset, p) then return true end
    forget(self, key)
    if not value and offset < select(3, self.goal:partition(p)) then return true, key end
    return true, key, value, offset, p
  end
  if at == nil then
    reach_goal(self, true)
    if is_in_view(self) then return true end
    if self.base.is_skewed then return enter(self, begin) end
    return enter(self, choose_goal)
  end
  self.goal:close()
  self.goal, self.is_exact, self.may_differ_from_base = false, false, true
  return enter(self, choose_goal)
end

function begin(self)
  if not self.is_exact then return enter(self, choose_goal) end
  local is_current, is_same = is_in_view(self)
  if is_current and is_same then return nil end
  self.goal = self.base:again()
  if self.goal then return enter(self, read_heap, self.base.heap_end) end
  self.is_exact = false
  return enter(self, choose_goal)
end

--- Does one step. Returns true, with key, value, offset and partition if it has found a change; nil
--- at the end of a round; false if the table must be updated first; or "resync" if the keys that
--- were reported can no longer be known, in which case every live key follows.
---@return boolean|"resync"|nil, string?, string?, integer?, integer?
function Cursor:next()
  local held = self.held
  self.held = false
  if held then return true, held[1], held[2], held[3], held[4] end
  if not self.phase then
    self.phase = begin
    return nil
  end
  local overlay = self.goal and self.goal.overlay
  if overlay and overlay ~= self.tbl.source then return change_goal(self) end
  local status, key, value, offset, p = self.phase(self)
  if status == false and self.goal then change_goal(self) end
  local expired = self.expired
  if not expired then return status, key, value, offset, p end
  self.expired, self.held = false, { key, value, offset, p }
  return true, expired
end

function Cursor:close()
  if self.goal then self.goal:close() end
  self.base:close()
  close_older(self)
  self.base, self.goal, self.phase = View.empty(), false, false
  self.batch, self.beside_file, self.held, self.deadlines = NONE, {}, false, Deadlines.new(self.tbl)
end

--- Without `from_now`, the first round reports every live key.
---@param tbl table
---@param prefix string
---@param from_now boolean
---@return table
function Cursor.new(tbl, prefix, from_now)
  local self = setmetatable({
    tbl = tbl, prefix = prefix, phase = begin, at = 0, batch = NONE, keys = NONE,
    base = View.empty(), goal = from_now and View.of(tbl), older = {},
    beside_file = {}, beside_file_count = 0, -- key -> partition and offset of its reported value
    deadlines = Deadlines.new(tbl), expired = false,
    held = false, -- the change that follows a reported expiry
    is_exact = false, -- the reported keys are those of the base's file
    has_compared = false, follows_comparison = false, -- see is_superseded
    is_ahead = false, -- it has reported up to the positions of a skewed base
    may_differ_from_base = false, -- a key may have been reported with another record
  }, Cursor)
  if not self.goal then return self end
  for _, key in ipairs(private_keys(self)) do
    local value, offset, p, _, deadline = self.goal:entry(key)
    track(self, key, value, offset, p)
    self.deadlines:replace(self, key, deadline, offset, p)
  end
  reach_goal(self)
  self.phase = begin
  return self
end

return Cursor
