-- What a job's commit must find unchanged. A job cannot run its records again, so only a change by
-- another writer counts: neither a deadline that passes nor the tombstone that follows it.
local SortedKeys = require "sediment.table.shared.sorted_keys"
local access = require "sediment.table.rules.access"
local deadlines = require "sediment.table.rules.deadlines"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local shown_key = require "sediment.table.values.shown_key"
local transaction = require "sediment.transaction"
local transient = require "sediment.base.transient"

local conditions = {}

local must = errors.must
local ANY_TIME = -1
local CHANGED = "another writer has changed key %s of table %s since the job read it"
local OVERWRITTEN = CHANGED .. "; the job's commit may have overwritten that change"

--- A key or a range that was read. The live keys of a range have conditions of their own.
---@class sediment.job.condition
---@field state table
---@field since integer[] the table's positions before the read
---@field key? string
---@field offset? integer with `partition` and `deadline`: the key's entry, if it was live
---@field partition? integer
---@field deadline? integer
---@field low? string with `high`: the range
---@field high? string
---@field only_warns? boolean a change does not stop the job
---@field length? integer of the outbox, with the writes that depend on it

--- A job without a checkpoint has read the table, so each key that it writes must be unchanged.
---@class sediment.job.table_condition: sediment.job.condition
---@field live? table<string, integer|false> the deadlines of the keys that it has read, if any
--- key can expire; other keys' tombstones then change nothing that it has seen

---@param state table
---@return integer[]
function conditions.positions(state)
  local since = {}
  for p = 0, state.partitions - 1 do since[p + 1] = state:offset(p) or 0 end
  return since
end

--- Call it before a read that has no condition of its own.
---@param of sediment.job.table
---@param key? string
---@param is_live? boolean an iteration has already returned that key
function conditions.note(of, key, is_live)
  local state, target = of.real, of.target
  local read = target.reads[state]
  if not read then
    if not of.outbox.owns_tables or state.time or state:is_inside() then return end
    of.view:own "" -- It catches up with the last commit.
    read = { state = state, since = conditions.positions(state) }
    target.reads[state], read.live = read, target.has_expiry and {} or nil
  end
  local live = read.live
  if not (live and key) or live[key] ~= nil or target.versions[key] then return end
  local is_held, deadline = state.holds(state, key)
  if is_held or is_live then live[key] = deadline or false end
end

local function scan(state, p, from, to, found)
  from = math.max(from, must(state.topic:earliest(p)))
  if from >= to then return end
  for offset, key, value, _, headers in state.topic:records { partition = p, from = from } do
    if key and not found.records[key] then
      found.records[key] = {}
      found.keys:add(key)
    end
    local record = { partition = p, offset = offset, is_tombstone = not value }
    record.is_expiry = expired.is_marked(value, headers)
    if key then table.insert(found.records[key], record) end
  end
end

-- The records that others have appended since the first of the table's conditions was read.
local function appended(list, state, cache)
  if cache[state] then return cache[state] end
  cache[state] = { records = {}, keys = SortedKeys.new() }
  for p = 0, state.partitions - 1 do
    local to = state:offset(p) and must(state.topic:latest(p)) or 0
    local from = to
    for _, read in ipairs(list) do
      if read.state == state then from = math.min(from, read.since[p + 1] or 0) end
    end
    scan(state, p, from, to, cache[state])
  end
  return cache[state]
end

-- A tombstone is no change if it is an expiry, or if the job has seen no value with a deadline.
local function is_change(record, deadline)
  if not record.is_tombstone then return true end
  return deadline ~= nil and not record.is_expiry
end

local function is_written(read, records)
  for _, record in ipairs(records or {}) do
    local is_later = record.offset >= (read.since[record.partition + 1] or 0)
      and not (record.partition == read.partition and record.offset <= read.offset)
    if is_later and is_change(record, read.deadline) then return true end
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

-- On a local store the commit writes nothing, so the job can repeat its work.
local function conflict(text, key, state)
  if not key then return end
  local message = text:format(shown_key(key), state.name)
  if state.log.has_conditional_append then transient.note(message) end
  errors.fail("conflict", message)
end

local function is_overwritten(read, key, records)
  local deadline = read.live and read.live[key]
  local is_permanent = not read.live or deadline == false
  for _, record in ipairs(records) do
    if is_permanent or is_change(record, deadline) then return true end
  end
  return false
end

local function overwritten_key(tx, read, versions)
  local state = read.state
  for key in pairs(versions) do
    if access.covers(state, key) then
      local deadline = read.live and read.live[key]
      local ended_at = deadline or read.live and deadline == nil and ANY_TIME or nil
      transaction.call(tx, "depend_on_key", state, key, ended_at)
    end
  end
  for key, records in pairs(appended({ read }, state, {}).records) do
    if versions[key] and access.covers(state, key) and is_overwritten(read, key, records) then
      return key
    end
  end
end

-- It only reads the log, because an update of the table would call on_change during the commit.
local function note_skew(outbox, read, cache)
  local list, state = outbox.conditions, read.state
  local target = outbox.targets[state.name]
  if target.has_skew or state.closed then return end
  local key = read.key
  if not key then key = changed_in_range(list, read, cache) end
  target.has_skew = key and is_written(read, appended(list, state, cache).records[key])
end

--- Raises `conflict` unless all of them hold, and makes the transaction depend on that.
---@param tx sediment.transaction before it has written anything
---@param outbox sediment.job.outbox
function conditions.verify(tx, outbox)
  local list, cache, skew_cache = outbox.conditions, {}, {}
  for _, read in ipairs(list) do
    local key
    if read.only_warns then
      errors.catch(note_skew, outbox, read, skew_cache) -- Its topic may have been recreated.
    elseif read.key then
      local ended_at = not read.offset and ANY_TIME or read.deadline
      transaction.call(tx, "depend_on_key", read.state, read.key, ended_at)
      key = changed_key(list, read, cache)
    else
      transaction.call(tx, "depend_on_range", read)
      key = changed_in_range(list, read, cache)
    end
    conflict(CHANGED, key, read.state)
  end
  for _, target in pairs(outbox.is_local and outbox.targets or {}) do
    for state, read in pairs(next(target.versions) and target.reads or {}) do
      conflict(CHANGED, not state.closed and overwritten_key(tx, read, target.versions), state)
    end
  end
end

-- A cluster's keys expire without a tombstone, so any record beyond the job's own is a change.
local function surplus_key(outbox, target, read)
  local state, writes, own, ends = read.state, outbox.writes, {}, {}
  local surplus, found = 0, { records = {}, keys = SortedKeys.new() }
  for i = 1, outbox.length, 4 do
    if writes[i] == target then
      own[writes[i + 1]], surplus = (own[writes[i + 1]] or 0) + 1, surplus - 1
    end
  end
  for p = 0, state.partitions - 1 do
    ends[p] = state:offset(p) and must(state.topic:latest(p)) or 0
    -- The commit's marker takes one offset.
    surplus = surplus + math.max(0, ends[p] - (read.since[p + 1] or 0) - 1)
  end
  if surplus == 0 then return nil end
  for p, to in pairs(ends) do scan(state, p, read.since[p + 1] or 0, to, found) end
  for key, records in pairs(found.records) do
    local counts = {} -- A write also deletes its key in other partitions.
    for _, record in ipairs(own[key] and access.covers(state, key) and records or {}) do
      counts[record.partition] = (counts[record.partition] or 0) + 1
      if counts[record.partition] > own[key] then return key end
    end
  end
end

--- A cluster has no conditional commit, so this raises `conflict` afterwards.
---@param outbox sediment.job.outbox committed, and not yet cleared
function conditions.verify_committed(outbox)
  for _, target in pairs(outbox.is_local and {} or outbox.targets) do
    for state, read in pairs(next(target.versions) and target.reads or {}) do
      conflict(OVERWRITTEN, not state.closed and surplus_key(outbox, target, read), state)
    end
  end
end

return conditions
