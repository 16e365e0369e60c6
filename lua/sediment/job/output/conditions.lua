-- What a job's commit must find unchanged. A job cannot run its records again, so only a change by
-- another writer counts: neither a deadline that passes nor the tombstone that follows it.
local SortedKeys = require "sediment.table.shared.sorted_keys"
local access = require "sediment.table.rules.access"
local deadlines = require "sediment.table.rules.deadlines"
local ends = require "sediment.job.input.ends"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local shown_key = require "sediment.table.values.shown_key"
local transaction = require "sediment.transaction"
local transient = require "sediment.base.transient"

local conditions = {}

local ANY_TIME = -1
local NONE = {}
local CHANGED = "another writer has changed key %s of table %s since the job read it"
local OVERWRITTEN = CHANGED .. "; the job's commit may have overwritten that change"

--- A key or a range that was read. The live keys of a range have conditions of their own.
---@class sediment.job.condition
---@field tbl table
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

-- ---- noting reads ----

---@param tbl table
---@return integer[]
function conditions.positions(tbl)
  local since = {}
  for p = 0, tbl.partitions - 1 do since[p + 1] = tbl:offset(p) or 0 end
  return since
end

--- Call it before a read that has no condition of its own.
---@param of sediment.job.table
---@param key? string
---@param is_live? boolean an iteration has already returned that key
function conditions.note(of, key, is_live)
  local tbl, target = of.real, of.target
  local read = target.reads[tbl]
  if not read then
    if not of.outbox.owns_tables or tbl.time or tbl:is_inside() then return end
    of.view:own "" -- It catches up with the last commit.
    read = { tbl = tbl, since = conditions.positions(tbl) }
    target.reads[tbl], read.live = read, target.has_expiry and {} or nil
  end
  local live = read.live
  if not live or not key then return end
  if live[key] ~= nil or target.versions[key] then return end
  local is_held, deadline = tbl.holds(tbl, key)
  if is_held or is_live then live[key] = deadline or false end
end

-- ---- what others have appended ----

local function start_of(read, p) return read.since[p + 1] or 0 end

-- Of the partitions that the table has read.
local function log_ends_of(tbl)
  local log_ends = ends.of_topic(tbl.topic, tbl.partitions)
  for p in pairs(log_ends) do
    if not tbl:offset(p) then log_ends[p] = nil end
  end
  return log_ends
end

local function new_findings() return { records = {}, keys = SortedKeys.new() } end

local function add_finding(found, key, record)
  if not found.records[key] then
    found.records[key] = {}
    found.keys:add(key)
  end
  table.insert(found.records[key], record)
end

local function scan(tbl, p, from, to, found)
  if from >= to then return end
  from = math.max(from, errors.must(tbl.topic:earliest(p)))
  if from >= to then return end
  for offset, key, value, _, headers in tbl.topic:records { partition = p, from = from } do
    local record = { partition = p, offset = offset, is_tombstone = not value }
    record.is_expiry = expired.is_marked(value, headers)
    if key then add_finding(found, key, record) end
  end
end

-- The records that others have appended since the first of the table's conditions was read.
local function appended(list, tbl, cache)
  if cache[tbl] then return cache[tbl] end
  cache[tbl] = new_findings()
  for p, to in pairs(log_ends_of(tbl)) do
    local from = to
    for _, read in ipairs(list) do
      if read.tbl == tbl then from = math.min(from, start_of(read, p)) end
    end
    scan(tbl, p, from, to, cache[tbl])
  end
  return cache[tbl]
end

-- A tombstone is no change if it is an expiry, or if the job has seen no value with a deadline.
local function is_change(record, deadline)
  if not record.is_tombstone then return true end
  return deadline ~= nil and not record.is_expiry
end

local function is_after(record, read)
  if record.offset < start_of(read, record.partition) then return false end
  return record.partition ~= read.partition or record.offset > read.offset
end

local function is_written(read, records)
  for _, record in ipairs(records or NONE) do
    if is_after(record, read) and is_change(record, read.deadline) then return true end
  end
  return false
end

-- ---- before the commit ----

-- On a local store the commit writes nothing, so the job can repeat its work.
local function fail_if_changed(text, key, tbl)
  if not key then return end
  local message = text:format(shown_key(key), tbl.name)
  if tbl.log.has_conditional_append then transient.note(message) end
  errors.fail("conflict", message)
end

local function changed_key(list, read, cache)
  local tbl, key = read.tbl, read.key
  local _, offset, _, p = tbl.find(tbl, key, false, read.offset and deadlines.IGNORED)
  if offset == read.offset and p == read.partition then return nil end
  local has_expired = not offset and read.deadline and deadlines.has_passed(tbl, read.deadline)
  if not has_expired then return key end
  if is_written(read, appended(list, tbl, cache).records[key]) then return key end
end

local function changed_in_range(list, read, cache)
  local found = appended(list, read.tbl, cache)
  local key = found.keys:next(read.low, false, true)
  while key and (not read.high or SortedKeys.less(key, read.high)) do
    if is_written(read, found.records[key]) then return key end
    key = found.keys:next(key, false, false)
  end
end

-- It only reads the log, because an update of the table would call on_change during the commit.
local function note_skew(outbox, read, cache)
  local list, tbl = outbox.conditions, read.tbl
  local target = outbox.targets[tbl.name]
  if target.has_skew or tbl.closed then return end
  local key = read.key or changed_in_range(list, read, cache)
  target.has_skew = key and is_written(read, appended(list, tbl, cache).records[key])
end

local function check_read(tx, list, read, cache)
  if read.key then
    local ended_at = not read.offset and ANY_TIME or read.deadline
    transaction.call(tx, "depend_on_keys", read.tbl, { [read.key] = ended_at or false })
    return fail_if_changed(CHANGED, changed_key(list, read, cache), read.tbl)
  end
  transaction.call(tx, "depend_on_range", { tbl = read.tbl, low = read.low, high = read.high })
  fail_if_changed(CHANGED, changed_in_range(list, read, cache), read.tbl)
end

-- The deadline at which the key may get a tombstone without a conflict, or nil if it must get none.
local function allowed_expiry(read, key)
  if not read.live then return nil end
  local deadline = read.live[key]
  if deadline == nil then return ANY_TIME end -- The job has not seen a value.
  return deadline or nil
end

local function is_overwritten(read, key, records)
  if not allowed_expiry(read, key) then return true end
  for _, record in ipairs(records) do
    if is_change(record, read.live[key]) then return true end
  end
  return false
end

local function overwritten_key(tx, target, read)
  local tbl, versions = read.tbl, target.versions
  local keys = versions
  if read.live or not access.covers(tbl, "") then -- Otherwise all keys count alike.
    keys = {}
    for key in pairs(versions) do
      if access.covers(tbl, key) then keys[key] = allowed_expiry(read, key) or false end
    end
  end
  transaction.call(tx, "depend_on_keys", tbl, keys)
  for key, records in pairs(appended({ read }, tbl, {}).records) do
    local is_own = versions[key] and access.covers(tbl, key)
    if is_own and is_overwritten(read, key, records) then return key end
  end
end

local function check_writes(outbox, text, find_key, context)
  for _, target in pairs(outbox.targets) do
    for tbl, read in pairs(next(target.versions) and target.reads or NONE) do
      if not tbl.closed then fail_if_changed(text, find_key(context, target, read), tbl) end
    end
  end
end

--- Raises `conflict` unless all of them hold, and makes the transaction depend on that.
---@param tx sediment.transaction before it has written anything
---@param outbox sediment.job.outbox
function conditions.verify(tx, outbox)
  local cache, skew_cache = {}, {}
  for _, read in ipairs(outbox.conditions) do
    if read.only_warns then
      errors.catch(note_skew, outbox, read, skew_cache) -- Its topic may have been recreated.
    else
      check_read(tx, outbox.conditions, read, cache)
    end
  end
  if not outbox.is_local then return end
  check_writes(outbox, CHANGED, overwritten_key, tx)
end

-- ---- after the commit ----

-- Returns how often the job has written each key of the topic, and the sum.
local function own_writes(outbox, target)
  local writes, counts, sum = outbox.writes, {}, 0
  for i = 1, outbox.length, 4 do
    if writes[i] == target then
      counts[writes[i + 1]], sum = (counts[writes[i + 1]] or 0) + 1, sum + 1
    end
  end
  return counts, sum
end

-- A write also deletes its key in other partitions, so each is counted on its own.
local function exceeds(records, own_count)
  local counts = {}
  for _, record in ipairs(records) do
    counts[record.partition] = (counts[record.partition] or 0) + 1
    if counts[record.partition] > own_count then return true end
  end
  return false
end

-- A cluster's keys expire without a tombstone, so any record beyond the job's own is a change.
local function surplus_key(outbox, target, read)
  local tbl, found, total = read.tbl, new_findings(), 0
  local own, own_total = own_writes(outbox, target)
  local log_ends = log_ends_of(tbl)
  for p, to in pairs(log_ends) do
    total = total + math.max(0, to - start_of(read, p) - 1) -- The commit's marker takes one offset.
  end
  if total == own_total then return nil end
  for p, to in pairs(log_ends) do scan(tbl, p, start_of(read, p), to, found) end
  for key, records in pairs(found.records) do
    if own[key] and access.covers(tbl, key) and exceeds(records, own[key]) then return key end
  end
end

--- A cluster has no conditional commit, so this raises `conflict` afterwards.
---@param outbox sediment.job.outbox committed, and not yet cleared
function conditions.verify_committed(outbox)
  if outbox.is_local then return end
  check_writes(outbox, OVERWRITTEN, surplus_key, outbox)
end

return conditions
