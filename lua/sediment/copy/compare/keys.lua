-- Compares a partition's source and target by the latest record of each key, which compaction does
-- not change. It needs memory for the keys.
local core = require "sediment.core"
local policy_header = require "sediment.metadata.policy_header"
local record_size = require "sediment.topic.record_size"

local compare_keys = {}

-- A key's latest record is summarized as one of these, or as the digest of its value.
local DELETED, UNDECIDED = 0, 1
local MAX_ROUNDS = 8

---@class sediment.copy.key_comparison
---@field source table see copy/endpoint.lua
---@field p integer
---@field first integer the source's records before this offset do not count
---@field offset? integer nor do keys with a record from here on; nil if it lacks the partition
---@field digest fun(record: table): string? nil if its key does not count
--- Calls its argument with each record of the target, as the iterator of topic:records returns it.
---@field scan fun(visit: function)
---@field is_foreign? fun(headers: table?, offset: integer): boolean of a record in the target
---@field is_unsent? fun(p: integer, offset: integer, timestamp: integer): boolean in the source
---@field script_tag? string of the tombstones of the target's script
---@field may_expire? boolean the source has tombstones that do not apply to other sources
---@field now integer
---@field pace? fun(bytes: integer)

--- The tables map keys to the timestamp of their latest record: in the target, but for the last two
--- in the source. Only `others` and `overridden` cover keys that another source has written last.
---@class sediment.copy.key_differences
---@field only_target table<string, integer> values of which the source has no record
---@field tombstones table<string, integer> the same for tombstones
---@field deleted table<string, integer> values that the source has deleted
---@field hidden table<string, integer> tombstones where the source has a value
---@field changed table<string, integer> other values than the source's
---@field others table<string, integer> the offsets of values of which the source has no record
---@field overridden table<string, integer> records that are later than the target's, and differ
---@field only_source table<string, integer> values of which the target has no record
---@field has_expired table<string, boolean> whether a value of `only_target` is past its deadline
---@field by_script table<string, boolean> whether a policy script has deleted the key in the target
---@field unsent table<string, true> keys whose latest record in the source passes `is_unsent`
---@field keyless? boolean the source has records that this comparison does not cover

local function is_value(summary) return type(summary) == "string" end

local function has_expired(self, headers)
  local deadline = headers and core.deadline(headers)
  return deadline and deadline <= self.now
end

local function summarize(self, key, value, timestamp, headers)
  if not value then return DELETED end
  -- Either side may already have deleted a value whose deadline has passed.
  if has_expired(self, headers) then return UNDECIDED end
  local record = { key = key, value = value, timestamp = timestamp, headers = headers }
  return self.digest(record) or UNDECIDED
end

local function read_range(self, from, to, source, pace)
  for offset, key, value, timestamp, headers in self.source:records(self.p, from, to) do
    pace(record_size(key, value, headers))
    if offset >= self.offset then
      if key then source.latest[key] = UNDECIDED end
    elseif key then
      source.latest[key] = summarize(self, key, value, timestamp, headers)
      if self.is_foreign or self.is_unsent then source.times[key] = timestamp end
      if self.is_unsent then
        source.unsent[key] = self.is_unsent(self.p, offset, timestamp) or nil
      end
    else
      source.has_keyless = true
    end
  end
end

-- It reads on while the log grows, because compaction removes a record in favor of a newer one.
local function read_source(self, pace)
  local source = { latest = {}, times = {}, unsent = {} }
  if not self.offset then return source end
  local from = math.max(self.source:earliest(self.p), self.first)
  for _ = 1, MAX_ROUNDS do
    local to = self.source:latest(self.p, self.offset)
    if to <= from then break end
    read_range(self, from, to, source, pace)
    from = to
  end
  return source
end

-- These two return the field of the differences that a record of the target belongs to, if any.

local function classify_own(self, wanted, key, value, timestamp, headers)
  if wanted == UNDECIDED then return nil end
  if not wanted then return value and "only_target" or "tombstones" end
  if wanted == DELETED then return value and "deleted" or nil end
  if not value then return "hidden" end
  if summarize(self, key, value, timestamp, headers) ~= wanted then return "changed" end
end

local function classify_foreign(self, wanted, wanted_ms, key, value, timestamp, headers)
  local actual = summarize(self, key, value, timestamp, headers)
  if not wanted then return is_value(actual) and "others" or nil end
  if wanted == UNDECIDED or actual == wanted then return nil end
  if wanted == DELETED and self.may_expire then return nil end
  if wanted_ms > timestamp then return "overridden" end
end

---@param self sediment.copy.key_comparison
---@return sediment.copy.key_differences
function compare_keys.find(self)
  local pace = self.pace or function() end
  local source = read_source(self, pace)
  local latest, times = source.latest, source.times
  local found = {
    only_target = {}, tombstones = {}, deleted = {}, hidden = {}, changed = {}, only_source = {},
    others = {}, overridden = {}, has_expired = {}, keyless = source.has_keyless,
    unsent = source.unsent, by_script = {},
  }
  local fields = {} -- By each key of the target, the field that has it, or false.
  self.scan(function(offset, key, value, timestamp, headers)
    pace(record_size(key, value, headers))
    if not key then return end
    if fields[key] then found[fields[key]][key] = nil end
    local field, number
    if self.is_foreign and self.is_foreign(headers, offset) then
      field = classify_foreign(self, latest[key], times[key], key, value, timestamp, headers)
      number = field == "others" and offset or times[key]
    else
      field, number = classify_own(self, latest[key], key, value, timestamp, headers), timestamp
    end
    if field then found[field][key] = number end
    found.has_expired[key] = field == "only_target" and has_expired(self, headers) or nil
    found.by_script[key] = field and policy_header.marks(self.script_tag, value, headers) or nil
    fields[key] = field or false
  end)
  for key, wanted in pairs(latest) do
    pace(0)
    if is_value(wanted) and fields[key] == nil then found.only_source[key] = times[key] or 0 end
  end
  return found
end

--- The timestamp of a tombstone for a key that the source no longer has. Across partitions the
--- later timestamp wins, and the key may live on in another one, so there it must lose.
---@param config table of the target
---@param partitions integer
---@param now integer
---@return integer
function compare_keys.tombstone_time(config, partitions, now)
  if partitions == 1 then return now end
  local limit_ms = config["message.timestamp.before.max.ms"] or math.huge
  return math.max(1, now - math.floor(math.min(limit_ms, 2 ^ 52) / 2))
end

return compare_keys
