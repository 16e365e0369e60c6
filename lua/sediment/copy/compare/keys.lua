-- Compares a partition's source and target by the latest record of each key, which compaction does
-- not change. It needs memory for the keys.
local core = require "sediment.core"
local record_size = require "sediment.topic.record_size"

local differences = {}

local DELETED, UNDECIDED = 0, 1
local ROUNDS = 8

---@class sediment.mirror.comparison
---@field source table an end; see ends.lua
---@field p integer
---@field first integer the source's records before this offset do not count
---@field position? integer nor do keys with a record from here on; nil if it lacks the partition
---@field fingerprint fun(record: table): string? nil if its key does not count
--- Calls its argument with each record of the target, as the iterator of topic:records returns it.
---@field scan fun(visit: function)
---@field is_foreign? fun(headers: table?, offset: integer): boolean of a record in the target
---@field may_expire? boolean the source has tombstones that do not apply to other sources
---@field now integer
---@field pace? fun(bytes: integer)

--- The tables map keys to the timestamp of their latest record: in the target, but for the last two
--- in the source. Only `others` and `overridden` cover keys that another source has written last.
---@class sediment.copy.compare.keys
---@field only_target table<string, integer> values of which the source has no record
---@field tombstones table<string, integer> the same for tombstones
---@field deleted table<string, integer> values that the source has deleted
---@field hidden table<string, integer> tombstones where the source has a value
---@field changed table<string, integer> other values than the source's
---@field others table<string, integer> the offsets of values of which the source has no record
---@field overridden table<string, integer> records that are later than the target's, and differ
---@field only_source table<string, integer> values of which the target has no record
---@field keyless? boolean the source has records that this comparison does not cover

-- Either side may already have deleted a value whose deadline has passed.
local function summarize(self, key, value, timestamp, headers)
  if not value then return DELETED end
  local deadline = headers and core.deadline(headers)
  if deadline and deadline <= self.now then return UNDECIDED end
  return self.fingerprint { key = key, value = value, timestamp = timestamp, headers = headers }
    or UNDECIDED
end

-- It reads on while the log grows, because compaction removes a record in favor of a newer one.
local function latest_in_source(self, pace, times)
  local source, p, position, latest, keyless = self.source, self.p, self.position, {}, nil
  local from = position and math.max(source:earliest(p), self.first)
  for _ = 1, position and ROUNDS or 0 do
    local to = source:latest(p, position)
    if to <= from then break end
    for offset, key, value, timestamp, headers in source:records(p, from, to) do
      pace(record_size(key, value, headers))
      if key then
        latest[key] = offset >= position and UNDECIDED
          or summarize(self, key, value, timestamp, headers)
        times[key] = self.is_foreign and timestamp
      end
      keyless = keyless or not key and offset < position
    end
    from = to
  end
  return latest, keyless
end

local function foreign_kind(self, wanted, wanted_ms, key, value, timestamp, headers)
  local has = summarize(self, key, value, timestamp, headers)
  if not wanted then return type(has) == "string" and "others" or nil end
  local counts = type(wanted) == "string" or wanted == DELETED and not self.may_expire
  return counts and wanted_ms > timestamp and has ~= wanted and "overridden" or nil
end

local function kind_of(self, wanted, key, value, timestamp, headers)
  if wanted == UNDECIDED then return nil end
  if not wanted then return value and "only_target" or "tombstones" end
  if wanted == DELETED then return value and "deleted" or nil end
  if not value then return "hidden" end
  return summarize(self, key, value, timestamp, headers) ~= wanted and "changed" or nil
end

---@param self sediment.mirror.comparison
---@return sediment.copy.compare.keys
function differences.find(self)
  local pace = self.pace or function() end
  local times = {}
  local latest, keyless = latest_in_source(self, pace, times)
  local found, kinds = {
    only_target = {}, tombstones = {}, deleted = {}, hidden = {}, changed = {}, only_source = {},
    others = {}, overridden = {}, keyless = keyless,
  }, {}
  self.scan(function(offset, key, value, timestamp, headers)
    pace(record_size(key, value, headers))
    if not key then return end
    if kinds[key] then found[kinds[key]][key] = nil end
    local kind
    if self.is_foreign and self.is_foreign(headers, offset) then
      kind = foreign_kind(self, latest[key], times[key], key, value, timestamp, headers)
    else
      kind = kind_of(self, latest[key], key, value, timestamp, headers)
    end
    if kind then
      found[kind][key] = kind == "overridden" and times[key] or kind == "others" and offset
        or timestamp
    end
    kinds[key] = kind or false
  end)
  for key, wanted in pairs(latest) do
    pace(0)
    local is_missing = type(wanted) == "string" and kinds[key] == nil
    if is_missing then found.only_source[key] = times[key] or 0 end
  end
  return found
end

--- The timestamp of a tombstone for a key that the source no longer has. Across partitions the
--- later timestamp wins, and the key may live on in another one, so there it must lose.
---@param config table of the target
---@param partitions integer
---@param now integer
---@return integer
function differences.tombstone_time(config, partitions, now)
  if partitions == 1 then return now end
  local limit_ms = config["message.timestamp.before.max.ms"] or math.huge
  return math.max(1, now - math.floor(math.min(limit_ms, 2 ^ 52) / 2))
end

return differences
