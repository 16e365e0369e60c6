-- The tombstones that a local target appends for its own expired keys, between the records of a
-- copy or after them. They count in `state.deleted`.
local core = require "sediment.core"
local expiries = require "sediment.copy.expiries"

local expired = {}

---@param partition table
---@return boolean
function expired.are_possible(partition)
  return not partition.target.is_cluster and partition.config["key.expiry"] == true
end

local function each_record(partition, from, to)
  local target, p = partition.target, partition.p
  return target:records(p, math.min(to, math.max(from, target:earliest(p))), to)
end

local function are_expiries(partition, tombstones)
  expiries.classify(partition.target, partition.p, tombstones)
  for _, tombstone in ipairs(tombstones) do
    if tombstone.is_expiry == false then return false end
  end
  return true
end

--- Whether the target has nothing but such tombstones in a range of offsets.
---@param partition table
---@param from integer
---@param to integer
---@return boolean
function expired.fill(partition, from, to)
  if to < from or not expired.are_possible(partition) then return false end
  local tombstones = {}
  for offset, key, value, timestamp, headers in each_record(partition, from, to) do
    if value or headers or not key then return false end
    tombstones[#tombstones + 1] = { key = key, offset = offset, timestamp = timestamp }
  end
  return are_expiries(partition, tombstones)
end

local function digest_of(partition, key, timestamp)
  return core.digest("", { { key = key, timestamp = timestamp } }, partition.times)
end

-- The digests of the source's tombstones among the announced records, by their number.
local function announced_tombstones(partition)
  local source, p, digests, before = partition.source, partition.p, {}, 0
  local start = source:earliest(p)
  for _, run in ipairs(partition.state.runs) do
    local to = run[1] + run[2]
    if to > start then
      for offset, key, value, timestamp in source:records(p, math.max(start, run[1]), to) do
        digests[before + offset - run[1] + 1] = not value and digest_of(partition, key, timestamp)
      end
    end
    before = before + run[2]
  end
  return digests
end

--- Returns how many of the announced records have arrived, and how many such tombstones. Where
--- compaction leaves doubt it counts too few, which repeats only records that the target has
--- already removed. Another producer's record makes it more than were announced.
---@param partition table
---@param log_end integer
---@return number, integer
function expired.count_arrived(partition, log_end)
  local state, arrived, tombstones = partition.state, 0, {}
  local digests = announced_tombstones(partition)
  for offset, key, value, timestamp, headers in each_record(partition, state.at, log_end) do
    local number = offset - state.at - #tombstones + 1
    local is_bare = key and not value and not headers
    if is_bare and digests[number] ~= digest_of(partition, key, timestamp) then
      tombstones[#tombstones + 1] = { key = key, offset = offset, timestamp = timestamp }
    else
      arrived = number
    end
  end
  -- The copy's tombstones for missed deletions count as the target's. It finds the rest again.
  local is_ours = state.deleting and arrived == 0
    or not state.deleting and are_expiries(partition, tombstones)
  if not is_ours then return math.huge, 0 end
  return arrived, #tombstones
end

return expired
