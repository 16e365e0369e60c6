-- Finds the keys whose tombstones compaction removed from the source before they were copied.
local call = require "sediment.admin.call"
local differences = require "sediment.copy.compare.keys"
local ranges = require "sediment.copy.compare.ranges"
local errors = require "sediment.base.errors"
local position = require "sediment.topic.position"

local deletions = {}

local must = errors.must

--- A missed tombstone leaves a gap in the offsets, at or after `checked`.
---@param partition table
---@return boolean
local function are_possible(partition)
  local source, state, p = partition.source, partition.state, partition.p
  if state.count == 0 or state.checked >= partition.log_end then return false end
  local floor = source:purge_floor(p)
  -- The target keeps what the source's retention deletes, so the log start does not count.
  if floor then return position.is_purged(state.checked, 0, partition.log_end, floor) end
  if source.store then return source:may_compact(p) end
  -- A broker's directory does not reveal its policy, so retention could be the cause.
  return source:earliest(p) <= state.first
end

--- The target may be meant to keep what the source's retention has deleted.
---@param partition table
---@return number
local function expired_before(partition)
  local config = partition.source.topic and must(partition.source.topic:config())
  if not config or not config["cleanup.policy"]:find "delete" then return -math.huge end
  return config["retention.ms"] < 0 and -math.huge or os.time() * 1000 - config["retention.ms"]
end

--- Returns the tombstones to append to the target, sorted by key.
---@param partition table
---@return { key: string, timestamp: integer }[]
function deletions.missed(partition)
  if not are_possible(partition) then return {} end
  local source = ranges.read(partition, "source")
  if source.digest == partition.state.digest then return {} end
  local limit = source.trimmed and expired_before(partition) or -math.huge
  local timestamp =
    differences.tombstone_time(partition.config, partition.source:count(), os.time() * 1000)
  local found, tombstones = ranges.compare_keys(partition).only_target, {}
  for _, key in ipairs(call.sorted_keys(found)) do
    if found[key] >= limit or found[key] < 0 then
      tombstones[#tombstones + 1] = { key = key, timestamp = timestamp }
    end
  end
  return tombstones
end

return deletions
