-- Finds the row from which an event's unchanged large values are taken. With several partitions,
-- that row may not have been read yet.
local Writer = require "sediment.mirror.rows.writer"
local core = require "sediment.core"
local last_header = require "sediment.metadata.last_header"
local position = require "sediment.changelog.position"
local reader = require "sediment.copy.reader"
local text = require "sediment.changelog.text"

local OLD_KEY, NEW_KEY, EMPTY_ROW = "__debezium.oldkey", "__debezium.newkey", Writer.EMPTY_ROW
local MAX_MOVED_BYTES, FRESH_MS, MAX_WAIT_MS = 16 * 1024 * 1024, 60000, 10000
local MAX_SKIPPED_BYTES = 900
local UNAVAILABLE = "the column '%s' has Debezium's placeholder for an unchanged value, and no "
  .. "earlier row is known to have it, as when the column was renamed. In PostgreSQL, set "
  .. "REPLICA IDENTITY FULL and take a new snapshot, and pass this event with --dead-letter"
local FORGOTTEN = "more than 100 rows have had dead letters, so their unchanged large values may "
  .. "be outdated; take a new snapshot into a new target"

--- An event that waits until the other partitions have been read.
---@class sediment.mirror.wait
---@field position string of the event
---@field ends integer[] up to which they must be read
---@field since_ms number

---@class sediment.mirror.large_values
---@field session sediment.mirror.session
---@field rows sediment.mirror.rows
---@field moved table<string, sediment.mirror.version> rows whose key has changed, by the old key
---@field moved_bytes integer their size
---@field waits table<integer, sediment.mirror.wait> by partition
local LargeValues = {}
LargeValues.__index = LargeValues

---@param rows sediment.mirror.rows
---@return sediment.mirror.large_values
function LargeValues.new(rows)
  local self = { session = rows.session, rows = rows, moved = {}, moved_bytes = 0, waits = {} }
  return setmetatable(self, LargeValues)
end

-- ---- events that were missed ----

--- Call with the first offset after some that the source no longer has.
---@param p integer
---@param offset integer
function LargeValues:note_gap(p, offset)
  local part = self.session.progress.partitions[p]
  part.gap, part.gap_end = offset, self.session.ends[p + 1]
end

local function list_entry(key) return core.digest("", { { key = key } }):sub(1, 8) .. "," end

--- Call for a key whose event went to the dead letters. The progress has room for the last
--- hundred, and a * says that it has forgotten others.
---@param key string
function LargeValues:note_skipped(key)
  self:forget_skipped(key)
  local progress = self.session.progress
  local list = (progress.skipped or "") .. list_entry(key)
  if #list > MAX_SKIPPED_BYTES + 1 then list = "*" .. list:sub(-MAX_SKIPPED_BYTES) end
  progress.skipped = list
end

---@param key string
function LargeValues:forget_skipped(key)
  local progress = self.session.progress
  if not progress.skipped then return end
  local rest = progress.skipped:gsub(list_entry(key), "")
  progress.skipped = rest ~= "" and rest or nil
end

-- Whether an event between a row and this one may have been missed. Compaction removes a key's
-- records from the oldest, so none was removed if the source still has the row's.
local function may_be_outdated(self, event, key, version)
  local progress, log = self.session.progress, self.session.source.log
  if progress.skipped and progress.skipped:find(list_entry(key), 1, true) then return true end
  local p, offset = position.partition(version.position or "")
  local part = progress.partitions[p]
  if not (part and part.gap) or offset >= part.gap then return false end
  local is_newer_than_gap = p == event.record.partition and event.record.offset >= part.gap_end
  if is_newer_than_gap or not log:may_compact(p) then return false end
  return not reader.digest_at(log, p --[[@as integer]], offset --[[@as integer]], false)
end

local function usable_version(self, event, key, version)
  if may_be_outdated(self, event, key, version) then return { row = EMPTY_ROW } end
  return version
end

-- ---- waiting for other partitions ----

local function stop_waiting(self, event) self.waits[event.record.partition] = nil end

-- Of two partitions that wait for each other, the one with the earlier event goes first.
local function waits_with_later_event(self, other, event)
  local wait = self.waits[other]
  if not wait then return false end
  local order = position.compare(wait.position, event.position)
  if order == 0 then return other > event.record.partition end
  return order > 0
end

-- Whether the other partitions have been read as far as an older event can be.
local function has_read_others(self, event)
  local session, p = self.session, event.record.partition
  local wait = self.waits[p]
  if not (wait and wait.position == event.position) then
    wait = { position = event.position, ends = session.ends, since_ms = core.monotonic_ms() }
    self.waits[p] = wait
  end
  for i, log_end in ipairs(wait.ends) do
    local other = i - 1
    local has_unread = other ~= p and session.progress.partitions[other].offset < log_end
    if has_unread and not waits_with_later_event(self, other, event) then return false end
  end
  return true
end

-- The connector writes to each partition on its own, so the other event may still be in flight.
local function may_yet_arrive(self, event)
  local session, wait = self.session, self.waits[event.record.partition]
  wait.ends = session.ends
  if session.source.count == 1 then return false end
  local is_fresh = math.abs(core.wall_ms() - event.record.timestamp) < FRESH_MS
  return is_fresh and core.monotonic_ms() - wait.since_ms < MAX_WAIT_MS
end

-- Whether no other partition can have a later version of the row that precedes the event.
local function is_latest(self, event, current)
  if not current then return false end
  if not self.session.progress.moves then return true end
  return position.partition(current.position or "") == event.record.partition
end

-- ---- rows whose key changes ----

--- Call before a deletion is applied. If the row lives on under another key, it is remembered.
--- Returns "wait" if other partitions must be read first.
---@param event sediment.mirror.event
---@return string?
function LargeValues:before_deletion(event)
  if not last_header(event.record.headers, NEW_KEY) then return nil end
  local current = self.rows.writer:get(event.key)
  if not (is_latest(self, event, current) or has_read_others(self, event)) then return "wait" end
  stop_waiting(self, event)
  if not current or position.is_repeated(event.position, current.position) then return nil end

  if self.moved_bytes > MAX_MOVED_BYTES then self.moved, self.moved_bytes = {}, 0 end
  local usable = usable_version(self, event, event.key, current)
  self.moved[event.key] = { row = usable.row, position = event.position, layout = usable.layout }
  self.moved_bytes = self.moved_bytes + #current.row + #event.key + #event.position
end

local function replaces_other_row(self, event)
  local current = self.rows.writer:get(event.key)
  if not current or current.row == EMPTY_ROW or not current.position then return false end
  if not position.is_earlier_change(current.position, event.position) then return false end
  return not may_be_outdated(self, event, event.key, current)
end

--- Call before a row is written. It reports one that has moved to the key of another row, whose
--- deletion would then remove this one. Returns "wait" if other partitions must be read first.
---@param event sediment.mirror.event
---@return string?
function LargeValues:before_insertion(event)
  if not last_header(event.record.headers, OLD_KEY) then return nil end
  if replaces_other_row(self, event) then
    -- Another partition may have that row's deletion, or a truncation.
    if not has_read_others(self, event) then return "wait" end
    self.rows.stale_rows:note_collision(event)
  end
  if not event.change.has_placeholders then stop_waiting(self, event) end
end

-- ---- finding the previous row ----
-- These return its version, or nil and what `fill` returns.

local function is_later(version, event)
  if not (version and version.position) then return false end
  return position.compare(version.position, event.position) > 0
end

local function is_of_same_change(version, event)
  if not (version and version.position) then return false end
  return position.is_same_change(version.position, event.position)
end

-- The target's log can be searched once it has all earlier events.
local function prepare_search(self, event)
  if not has_read_others(self, event) then return "wait" end
  if next(self.rows.writer.pending) then return "commit" end
end

local function find_under_same_key(self, event, current)
  if not is_latest(self, event, current) then
    local needed = prepare_search(self, event)
    if needed then return nil, needed end
  end
  if current then
    if may_be_outdated(self, event, event.key, current) then return nil end
    return current
  end
  -- The event may be repeated, for a row that was deleted later.
  local versions = self.rows.writer:history(event.key)
  if is_later(versions[#versions], event) then return nil, "skip" end
  if may_yet_arrive(self, event) then return nil, "wait" end
end

-- Returns the version that the event's own deletion of the old key has ended.
local function version_before_move(versions, event)
  for i = 2, #versions do
    local is_its_deletion = not versions[i].row and is_of_same_change(versions[i], event)
    if is_its_deletion and versions[i - 1].row then return versions[i - 1] end
  end
end

local function find_under_old_key(self, event, old_key, current)
  local moved = self.moved[old_key]
  if is_of_same_change(moved, event) then return moved end
  local needed = prepare_search(self, event)
  if needed then return nil, needed end

  local versions = self.rows.writer:history(old_key)
  local before_move = version_before_move(versions, event)
  if before_move then return usable_version(self, event, old_key, before_move) end
  if may_yet_arrive(self, event) then return nil, "wait" end

  -- The deletion of the old key has not arrived.
  if is_of_same_change(current, event) then return current end
  local last = versions[#versions]
  if not (last and last.row) or is_later(last, event) then return nil end
  return usable_version(self, event, old_key, last)
end

local function find_previous_row(self, event)
  local header = last_header(event.record.headers, OLD_KEY)
  local old_key = self.rows.reader:other_key(header, event.parts)
  local current = self.rows.writer:get(event.key)
  -- A restarted connector repeats events, and this one must not take the values of a later row.
  if current and position.is_repeated(event.position, current.position) then return nil, "skip" end
  if old_key then return find_under_old_key(self, event, old_key, current) end
  return find_under_same_key(self, event, current)
end

--- Replaces the placeholders of an event. Returns nil once it has, "skip" for an outdated event,
--- "commit" if the chunk must be committed first, and "wait" if other partitions must be read.
---@param event sediment.mirror.event
---@return string?
function LargeValues:fill(event)
  local previous, needed = find_previous_row(self, event)
  if needed == "wait" or needed == "commit" then return needed end
  stop_waiting(self, event)
  if needed then return needed end

  local change, skipped = event.change, self.session.progress.skipped
  local placeholders = self.rows.reader.placeholders
  local row, missing_column = placeholders:replace(change.row, previous and previous.row)
  change.row, event.filled_from = row, previous
  if skipped and skipped:find "^%*" then self.session.warn("letters", FORGOTTEN) end
  if missing_column then text.reject(UNAVAILABLE, missing_column) end
end

return LargeValues
