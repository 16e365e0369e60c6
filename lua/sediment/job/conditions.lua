-- What a job's commit must find unchanged. A job cannot run its records again, so only a change by
-- another writer counts: neither a deadline that passes nor the tombstone that follows it.
local SortedKeys = require "sediment.table.shared.sorted_keys"
local check = require "sediment.base.check"
local deadlines = require "sediment.table.deadlines"
local shown_key = require "sediment.table.shown_key"
local transaction = require "sediment.transaction"

local conditions = {}

local must = check.or_throw
local ANY_TIME = -1

--- A key or a range that was read. The live keys of a range have conditions of their own.
---@class sediment.job.condition
---@field state table
---@field since integer[] the table's positions before the read
---@field key? string
---@field offset? integer with `partition` and `deadline`: the key's entry, if it was live
---@field partition? integer
---@field deadline? integer
---@field timestamp? integer its tombstone gets this in a tiered topic with keys in other partitions
---@field low? string with `high`: the range
---@field high? string
---@field length? integer of the outbox, with the writes that depend on it

local function scan(state, p, from, to, found)
  from = math.max(from, must(state.topic:earliest(p)))
  if from >= to then return end
  for offset, key, value, timestamp in state.topic:records { partition = p, from = from } do
    if key and not found.records[key] then
      found.records[key] = {}
      found.keys:add(key)
    end
    local record = { partition = p, offset = offset, deleted_at = not value and timestamp }
    if key then table.insert(found.records[key], record) end
  end
end

-- The records that others have appended since the first of the table's conditions was read.
local function appended(list, state, cache)
  if cache[state] then return cache[state] end
  cache[state] = { records = {}, keys = SortedKeys.new() }
  for p = 0, state.partitions - 1 do
    local to = state:offset(p) or 0
    local from = to
    for _, read in ipairs(list) do
      if read.state == state then from = math.min(from, read.since[p + 1] or 0) end
    end
    scan(state, p, from, to, cache[state])
  end
  return cache[state]
end

-- Maintenance dates a tombstone with the key's deadline, unless the topic's configs prevent that.
local function is_expiry(read, timestamp)
  if not read.deadline or timestamp == read.deadline then return true end
  local config = must(read.state.topic:config())
  if config["remote.storage.enable"] and timestamp == read.timestamp then return true end
  local oldest = deadlines.now(read.state) - config["message.timestamp.before.max.ms"]
  local is_redated = config["message.timestamp.type"] == "LogAppendTime" or timestamp <= oldest
  return is_redated and timestamp > read.deadline
end

local function is_written(read, records)
  for _, record in ipairs(records or {}) do
    local is_later = record.offset >= (read.since[record.partition + 1] or 0)
      and not (record.partition == read.partition and record.offset <= read.offset)
    local is_change = is_later and not (record.deleted_at and is_expiry(read, record.deleted_at))
    if is_change then return true end
  end
  return false
end

local function changed_key(list, read, cache)
  local state, key = read.state, read.key
  local _, offset, _, p = state.find(state, key, false, read.offset and deadlines.IGNORED)
  if offset == read.offset and p == read.partition then return nil end
  local is_swept = not offset and read.deadline and deadlines.has_passed(state, read.deadline)
  return (not is_swept or is_written(read, appended(list, state, cache).records[key])) and key
end

local function changed_in_range(list, read, cache)
  local found = appended(list, read.state, cache)
  local key = found.keys:next(read.low, false, true)
  while key and (not read.high or SortedKeys.less(key, read.high)) do
    if is_written(read, found.records[key]) then return key end
    key = found.keys:next(key, false, false)
  end
end

--- Raises `conflict` unless all of them hold, and makes the transaction depend on that.
---@param tx sediment.transaction before it has written anything
---@param list sediment.job.condition[]
function conditions.verify(tx, list)
  local cache = {}
  for _, read in ipairs(list) do
    local key
    if read.key then
      local ended_at = not read.offset and ANY_TIME or read.deadline
      transaction.call(tx, "depend_on_key", read.state, read.key, ended_at)
      key = changed_key(list, read, cache)
    else
      transaction.call(tx, "depend_on_range", read)
      key = changed_in_range(list, read, cache)
    end
    if key then
      local text = "another writer has changed key %s of table %s since the job read it"
      must(nil, text:format(shown_key(key), read.state.name), "conflict")
    end
  end
end

return conditions
