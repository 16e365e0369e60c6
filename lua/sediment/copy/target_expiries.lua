-- Expiries in a local target. It appends tombstones for its own expired keys and for those that its
-- policy script deletes, between the records of a copy or after them. These count in the journal's
-- `deleted`.
local core = require "sediment.core"
local expired = require "sediment.metadata.expired"
local policy_header = require "sediment.metadata.policy_header"
local reader = require "sediment.copy.reader"
local source_header = require "sediment.metadata.source_header"
local unmarked = require "sediment.topic.unmarked_expiries"

local target_expiries = {}

local FOREVER_MS = 2 ^ 62

-- ---- those that arrive from an earlier release ----

local function may_be_from_earlier_release(source, p, offset)
  if source.is_cluster or not source.topic then return true end
  return unmarked.are_possible(source.topic, p, offset)
end

local function has_unmarked_tombstone(records, indexes)
  for _, i in ipairs(indexes) do
    if not source_header.without(records:record(i).headers) then return true end
  end
  return false
end

--- Lets a local target's queues recognize the unmarked expiries that a copy or a mirror may
--- deliver. Call it before the records are appended. Once it returns true, it need not be called
--- for that partition again.
---@param source table see endpoint.lua
---@param target table
---@param p integer
---@param records any a record buffer that is not empty
---@param has_key_expiry boolean either side has that config
---@return boolean
function target_expiries.expect_unmarked(source, target, p, records, has_key_expiry)
  if target.is_cluster then return true end
  if not may_be_from_earlier_release(source, p, records:offset(1)) then return false end
  local tombstones = records:endings(0)
  local has_deadlines = #records:endings(FOREVER_MS) > #tombstones
  if not has_deadlines then
    -- An earlier release may have delivered the values.
    local may_end_values = has_key_expiry or unmarked.is_before_upgrade(target.topic, p, 0)
    if not (may_end_values and has_unmarked_tombstone(records, tombstones)) then return false end
  end
  unmarked.expect(target.topic, p)
  return true
end

-- ---- its own ----

---@param partition table
---@return boolean
function target_expiries.are_possible(partition)
  if partition.target.is_cluster then return false end
  local deleted_ms, tag = partition.target:script_deletions(partition.p)
  partition.script_tag = tag
  return deleted_ms ~= nil or partition.config["key.expiry"] == true
end

local function each_record(partition, from, to)
  local target, p = partition.target, partition.p
  from = math.min(to, math.max(from, target:earliest(p)))
  return reader.records(target, p, from, to)
end

local function is_bare_tombstone(record)
  return record.key ~= nil and not record.value and not record.headers
end

local function is_own_expiry(partition, record)
  if expired.is_marked(record.value, record.headers) then return #record.headers == 1 end
  if policy_header.marks(partition.script_tag, record.value, record.headers) then return true end
  if not is_bare_tombstone(record) then return false end
  local topic, p = partition.target.topic, partition.p
  if not unmarked.is_before_upgrade(topic, p, record.offset) then return false end
  local index = partition.unmarked_index or unmarked.index(topic)
  partition.unmarked_index = index
  if not index:covers(p, record.offset) then index:update(math.huge) end
  return index:is_expiry(record) or index:is_doubtful(p, record)
end

--- Whether the target has nothing but its own expiries in a range of offsets.
---@param partition table
---@param from integer
---@param to integer
---@return boolean
function target_expiries.fill(partition, from, to)
  if to < from or not target_expiries.are_possible(partition) then return false end
  for record in each_record(partition, from, to) do
    if not is_own_expiry(partition, record) then return false end
  end
  return true
end

local function digest_of(partition, record) return core.digest("", { record }, partition.times) end

-- The digests of the source's tombstones among the announced records, by their number.
local function announced_tombstones(partition)
  local source, p, digests, before = partition.source, partition.p, {}, 0
  local start = source:earliest(p)
  for _, run in ipairs(partition.state.runs) do
    local first, length = run[1], run[2]
    local from, to = math.max(start, first), first + length
    if from < to then
      for offset, key, value, timestamp, headers in source:records(p, from, to) do
        local tombstone = not value and { key = key, timestamp = timestamp, headers = headers }
        digests[before + offset - first + 1] = tombstone and digest_of(partition, tombstone)
      end
    end
    before = before + length
  end
  return digests
end

--- Returns how many of the announced records have arrived, and how many of its own expiries are
--- among them. Where compaction leaves doubt it counts too few, which repeats only records that the
--- target has already removed. Another producer's record makes it more than were announced.
---@param partition table
---@param log_end integer
---@return number, integer
function target_expiries.count_arrived(partition, log_end)
  local entry, digests = partition.state, announced_tombstones(partition)
  local arrived, own = 0, 0
  for record in each_record(partition, entry.at, log_end) do
    local number = record.offset - entry.at - own + 1
    -- The copy's tombstones for missed deletions count as the target's. It finds the rest again.
    local is_missed_deletion = entry.deleting and is_bare_tombstone(record)
    if not record.value and digests[number] == digest_of(partition, record) then
      arrived = number
    elseif is_missed_deletion or is_own_expiry(partition, record) then
      own = own + 1
    elseif entry.deleting or is_bare_tombstone(record) then
      return math.huge, 0
    else
      arrived = number
    end
  end
  return arrived, own
end

return target_expiries
