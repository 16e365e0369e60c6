-- Recognizes the expiry tombstones of releases before 0.5.0, which lack the header
-- sediment.expired. Such a tombstone is dated at the deadline of an earlier value of its key.
--
-- Each partition saves where it may have some (csrc/log/FORMAT.md), so that this rule and its cost
-- apply nowhere else.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local record_size = require "sediment.topic.record_size"

local must = errors.must

local unmarked = {}

local NO_LIMIT = 2 ^ 62 -- of message.timestamp.before.max.ms
local LEAST_STALE = 10000 -- entries, before an index is worth building again

-- ---- where they can be ----

-- Returns the offset from which maintenance has marked its tombstones, and whether a mirror or a
-- copy may deliver unmarked ones after it.
local function marks_of(topic, p) return errors.must_all(core.expiry_marks(topic, p)) end

--- Whether a partition of a local topic may have one at an offset or after it.
---@param topic any
---@param p integer
---@param offset integer
---@return boolean
function unmarked.are_possible(topic, p, offset)
  local marked_from, receives_unmarked = marks_of(topic, p)
  return offset < marked_from or receives_unmarked
end

--- Whether a mirror or a copy may deliver some to a local partition.
---@param topic any
---@param p integer
---@return boolean
function unmarked.may_receive(topic, p)
  local _, receives_unmarked = marks_of(topic, p)
  return receives_unmarked
end

--- The offset before which an earlier release has written a local partition.
---@param topic any
---@param p integer
---@return integer
function unmarked.upgrade_offset(topic, p) return (marks_of(topic, p)) end

--- Whether an earlier release has written that part of a local partition.
---@param topic any
---@param p integer
---@param offset integer
---@return boolean
function unmarked.is_before_upgrade(topic, p, offset) return offset < (marks_of(topic, p)) end

--- Saves that a local partition may get some from now on. Call it before they are appended.
---@param topic any
---@param p integer
function unmarked.expect(topic, p) must(core.expect_unmarked(topic, p)) end

-- ---- the rule ----

--- Whether a tombstone's timestamp is that of a value's expiry. Some configs keep maintenance from
--- using the deadline.
---@param config table the topic's
---@param timestamp integer
---@param value { deadline: integer, timestamp: integer }
---@return boolean
function unmarked.is_dated_for(config, timestamp, value)
  if timestamp == value.deadline then return true end
  if config["remote.storage.enable"] and timestamp == value.timestamp then return true end
  if timestamp < value.deadline then return false end
  return config["message.timestamp.type"] == "LogAppendTime"
    or (config["message.timestamp.before.max.ms"] or NO_LIMIT) < NO_LIMIT
end

-- ---- the index ----

--- The times at which a topic's expiries are dated. It covers all partitions, because a tombstone
--- is repeated in each one that has had its key. It needs memory for each record with a deadline.
---@class sediment.unmarked_index
---@field topic any of a local store or a cluster
---@field is_relayed? boolean
---@field dates table<string, true> by timestamp and key
---@field size integer of `dates`
---@field first_size? integer after the first pass
---@field values table<integer, table<string, table>> by partition, each key's value with a deadline
---@field positions table<integer, integer>
---@field first_gaps table<integer, integer>
---@field goals? table<integer, integer> the log ends of the pass in progress
---@field covered table<integer, integer> those of the last complete pass
local Index = {}
Index.__index = Index

local function clear(self)
  self.dates, self.size, self.first_size = {}, 0, nil
  self.values, self.positions, self.first_gaps, self.covered = {}, {}, {}, {}
end

---@param topic any
---@param is_relayed? boolean it is a cluster's, so its expiries were dated under unknown configs
---@return sediment.unmarked_index
function unmarked.index(topic, is_relayed)
  local self = setmetatable({ topic = topic, is_relayed = is_relayed }, Index)
  clear(self)
  return self
end

local function date_of(key, timestamp) return ("%d "):format(timestamp) .. key end

local function add_date(self, key, timestamp)
  local date = date_of(key, timestamp)
  if not self.dates[date] then self.size = self.size + 1 end
  self.dates[date] = true
end

local function add_record(self, config, values, key, value, timestamp, headers)
  local deadline = value and headers and core.deadline(headers)
  local previous = values[key]
  values[key] = deadline and { deadline = deadline, timestamp = timestamp } or nil
  if deadline then return add_date(self, key, deadline) end
  if value then return end

  -- A mirror's source and its target each append a tombstone for the same expiry.
  if expired.is_marked(value, headers) then return add_date(self, key, timestamp) end
  if not previous then return end
  local is_late = self.is_relayed and timestamp > previous.deadline
  if is_late or unmarked.is_dated_for(config, timestamp, previous) then
    add_date(self, key, timestamp)
  end
end

-- Returns how many of `most` records are left.
local function read_partition(self, config, p, most, pace)
  local position, to = math.max(self.positions[p] or 0, must(self.topic:earliest(p))), self.goals[p]
  self.positions[p] = position
  if position >= to or most == 0 then return most end

  local range = { partition = p, from = position, to = to }
  if check.is_local(self.topic) then range.on_corrupt = "skip" end -- Its reader reports that.
  self.values[p] = self.values[p] or {}
  for offset, key, value, timestamp, headers in self.topic:records(range) do
    if offset > position then self.first_gaps[p] = self.first_gaps[p] or position end
    if key then add_record(self, config, self.values[p], key, value, timestamp, headers) end
    position, most = offset + 1, most - 1
    self.positions[p] = position
    if pace then pace(record_size(key, value, headers)) end
    if most == 0 then return 0 end
  end
  self.positions[p] = to
  return most
end

local function begin_pass(self)
  -- The entries of records that have left the log would otherwise pile up.
  if self.first_size and self.size > 2 * self.first_size + LEAST_STALE then clear(self) end
  local goals = {}
  for p = 0, must(self.topic:partitions()) - 1 do goals[p] = must(self.topic:latest(p)) end
  self.goals = goals
end

--- Reads at most `most` further records. Returns whether it has reached the log ends.
---@param most number
---@param pace? fun(bytes: integer) is called after each record
---@return boolean
function Index:update(most, pace)
  if not self.goals then begin_pass(self) end
  local config, goals = must(self.topic:config()), self.goals --[[@as table]]
  for p = 0, #goals do
    most = read_partition(self, config, p, most, pace)
    if self.positions[p] < goals[p] then return false end
  end
  self.covered, self.goals, self.first_size = goals, nil, self.first_size or self.size
  return true
end

--- Whether it can decide about the tombstone at an offset of its topic.
---@param p integer
---@param offset integer
---@return boolean
function Index:covers(p, offset) return offset < (self.covered[p] or 0) end

--- Whether a tombstone is dated for an expiry that the topic shows. It may be another topic's.
---@param tombstone { key: string, timestamp: integer }
---@return boolean
function Index:is_expiry(tombstone)
  return self.dates[date_of(tombstone.key, tombstone.timestamp)] == true
end

--- Whether compaction has removed what would show that a tombstone of a local topic is an expiry.
--- Call it only where such tombstones are possible.
---@param p integer
---@param tombstone { offset: integer }
---@return boolean
function Index:is_doubtful(p, tombstone)
  local offset = tombstone.offset
  if offset < (self.first_gaps[p] or math.huge) then return false end
  local _, _, _, cleaned_end = errors.must_all(core.bounds(self.topic, p))
  return offset < cleaned_end
end

return unmarked
