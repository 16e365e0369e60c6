-- Finds the row from which an event's unchanged large values are taken. With several partitions,
-- that row may not have been read yet.
local core = require "sediment.core"
local last_header = require "sediment.metadata.last_header"
local position = require "sediment.changelog.position"
local reader = require "sediment.copy.reader"
local text = require "sediment.changelog.text"

local OLD_KEY, NEW_KEY = "__debezium.oldkey", "__debezium.newkey"
local KEPT_BYTES, FRESH_MS, PATIENCE_MS = 16 * 1024 * 1024, 60000, 10000
local SKIPPED_BYTES = 900
local UNAVAILABLE = "the column '%s' has Debezium's placeholder for an unchanged value, and no "
  .. "earlier row is known to have it. In PostgreSQL, set REPLICA IDENTITY FULL and take a new "
  .. "snapshot, and pass this event with --dead-letter"
local FORGOTTEN = "more than 100 rows have had dead letters, so their unchanged large values may "
  .. "be outdated; take a new snapshot into a new target"

---@class sediment.mirror.wait
---@field position string of the event
---@field ends integer[] up to which the other partitions must be read
---@field since_ms number

---@class sediment.mirror.large_values
---@field rows sediment.mirror.rows
---@field moved table<string, sediment.mirror.version> rows whose key has changed, by the old key
---@field bytes integer their size
---@field waits table<integer, sediment.mirror.wait> by partition
local LargeValues = {}
LargeValues.__index = LargeValues

---@param rows sediment.mirror.rows
---@return sediment.mirror.large_values
function LargeValues.new(rows)
  return setmetatable({ rows = rows, moved = {}, bytes = 0, waits = {} }, LargeValues)
end

--- Call with the first offset after some that the source no longer has.
---@param p integer
---@param offset integer
function LargeValues:note_gap(p, offset)
  local session = self.rows.session
  local place = session.progress.partitions[p]
  place.gap, place.gap_end = offset, session.ends[p + 1]
end

local function mark_of(key) return core.digest("", { { key = key } }):sub(1, 8) .. "," end

--- Call for a key whose event went to the dead letters. The progress has room for the last
--- hundred, and a * says that it has forgotten others.
---@param key string
function LargeValues:note_skipped(key)
  self:forget_skipped(key)
  local state = self.rows.session.progress
  local marks = (state.skipped or "") .. mark_of(key)
  state.skipped = #marks > SKIPPED_BYTES + 1 and "*" .. marks:sub(-SKIPPED_BYTES) or marks
end

---@param key string
function LargeValues:forget_skipped(key)
  local state = self.rows.session.progress
  local rest = (state.skipped or ""):gsub(mark_of(key), "")
  state.skipped = rest ~= "" and rest or nil
end

-- Whether an event between a row and this one may have been missed. Compaction removes a key's
-- records from the oldest, so none was removed if the source still has the row's.
local function may_be_outdated(self, event, key, version)
  local session = self.rows.session
  if (session.progress.skipped or ""):find(mark_of(key), 1, true) then return true end
  local p, offset = position.partition(version.position or "")
  local place, log = session.progress.partitions[p], session.source.log
  local is_after_gap = place and place.gap and offset < place.gap
    and (p ~= event.record.partition or event.record.offset < place.gap_end)
  if not (is_after_gap and log:may_compact(p)) then return false end
  return not reader.digest_at(log, p --[[@as integer]], offset --[[@as integer]], false)
end

-- Whether the other partitions have been read as far as an older event can be.
local function has_read_others(self, event)
  local session, p = self.rows.session, event.record.partition
  local wait = self.waits[p]
  if not (wait and wait.position == event.position) then
    wait = { position = event.position, ends = session.ends, since_ms = core.monotonic_ms() }
    self.waits[p] = wait
  end
  for i, log_end in ipairs(wait.ends) do
    local other = self.waits[i - 1]
    local order = other and position.compare(other.position, event.position)
    local is_later = order and (order > 0 or order == 0 and i - 1 > p)
    if i - 1 ~= p and session.progress.partitions[i - 1].offset < log_end and not is_later then
      return false
    end
  end
  return true
end

-- The connector writes to each partition on its own, so the other event may still be in flight.
local function may_yet_arrive(self, event)
  local session, wait = self.rows.session, self.waits[event.record.partition]
  wait.ends = session.ends
  return session.source.count > 1 and core.monotonic_ms() - wait.since_ms < PATIENCE_MS
    and math.abs(core.wall_ms() - event.record.timestamp) < FRESH_MS
end

-- Whether no other partition can have a later version of the row that precedes the event.
local function is_latest(self, event, own)
  return own and (not self.rows.session.progress.moves
    or position.partition(own.position or "") == event.record.partition)
end

--- Call before a deletion is applied. If the row lives on under another key, it is remembered.
--- Returns "wait" if other partitions must be read first.
---@param event sediment.mirror.event
---@return string?
function LargeValues:before_deletion(event)
  if not last_header(event.record.headers, NEW_KEY) then return nil end
  local own = self.rows.writer:get(event.key)
  if not (is_latest(self, event, own) or has_read_others(self, event)) then return "wait" end
  self.waits[event.record.partition] = nil
  if not own or position.is_repeated(event.position, own.position) then return nil end
  if self.bytes > KEPT_BYTES then self.moved, self.bytes = {}, 0 end
  local row = not may_be_outdated(self, event, event.key, own) and own.row or "{}"
  self.moved[event.key] = { row = row, position = event.position }
  self.bytes = self.bytes + #own.row + #event.key + #event.position
end

--- Call before a row is written. Reports to the audit if it has moved to the key of another row,
--- whose deletion would then remove this one. Returns "wait" to read other partitions first.
---@param event sediment.mirror.event
---@return string?
function LargeValues:before_insertion(event)
  if not last_header(event.record.headers, OLD_KEY) then return nil end
  local own = self.rows.writer:get(event.key)
  local at = own and own.row ~= "{}" and own.position
  if at and position.is_earlier_change(at, event.position)
    and not may_be_outdated(self, event, event.key, own) then
    -- Another partition may have that row's deletion, or a truncation.
    if not has_read_others(self, event) then return "wait" end
    self.rows.audit:note_collision(event)
  end
  if not event.change.has_placeholders then self.waits[event.record.partition] = nil end
end

local function at_hand(self, event, old_key, own)
  if not old_key then return is_latest(self, event, own) and own.row end
  local moved = self.moved[old_key]
  return moved and position.is_same_change(moved.position, event.position) and moved.row
end

-- Returns the row, or nil and whether the event repeats one for a row that was deleted later. The
-- third result serves if the deletion of an old key does not arrive.
local function from_log(self, event, old_key, own)
  local writer, found, previous = self.rows.writer, nil, nil
  if own and not old_key then return own.row end
  local versions = writer:history(old_key or event.key)
  for _, version in ipairs(old_key and versions or {}) do
    local is_its_deletion = not version.row and version.position
      and position.is_same_change(version.position, event.position)
    found = found or is_its_deletion and previous
    previous = version.row and version
  end
  local last = versions[#versions]
  local is_later = last and last.position and position.compare(last.position, event.position) > 0
  if not old_key then return nil, is_later end
  local is_applied = own and own.position and position.is_same_change(own.position, event.position)
  local function row_of(version)
    return version and (may_be_outdated(self, event, old_key, version) and "{}" or version.row)
  end
  if found then return row_of(found) end
  return nil, false, is_applied and own.row or not is_later and row_of(previous)
end

--- Replaces the placeholders of an event. Returns nil once it has, "skip" for an outdated event,
--- "commit" if the chunk must be committed first, and "wait" if other partitions must be read.
---@param event sediment.mirror.event
---@return string?
function LargeValues:fill(event)
  local change, header = event.change, last_header(event.record.headers, OLD_KEY)
  local old_key = self.rows.reader:other_key(header, event.parts)
  local own = self.rows.writer:get(event.key)
  -- A restarted connector repeats events, and this one must not take the values of a later row.
  if own and position.is_repeated(event.position, own.position) then
    self.waits[event.record.partition] = nil
    return "skip"
  end
  local row = at_hand(self, event, old_key, own) ---@type any
  if not row then
    if not has_read_others(self, event) then return "wait" end
    if next(self.rows.writer.pending) then return "commit" end
    local is_outdated, fallback
    row, is_outdated, fallback = from_log(self, event, old_key, own)
    if not (row or is_outdated) and may_yet_arrive(self, event) then return "wait" end
    self.waits[event.record.partition] = nil
    if is_outdated then return "skip" end
    row = row or fallback
  end
  self.waits[event.record.partition] = nil
  if own and not old_key and may_be_outdated(self, event, event.key, own) then row = nil end
  local missing
  change.row, missing = self.rows.reader.placeholders:replace(change.row, row)
  local session = self.rows.session
  if (session.progress.skipped or ""):find "^%*" then session.warn("letters", FORGOTTEN) end
  if missing then text.reject(UNAVAILABLE, missing) end
end

return LargeValues
