-- Finds the keys whose tombstones compaction removed from the source before they were copied.
local check = require "sediment.base.check"
local compare_keys = require "sediment.copy.compare.keys"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local position = require "sediment.topic.position"
local ranges = require "sediment.copy.compare.ranges"
local retention = require("sediment.topic.shortened_retention").limit_of

local missed_deletions = {}

-- A missed tombstone leaves a gap in the offsets, at or after the journal's `checked`.
local function are_possible(partition)
  local source, entry, p = partition.source, partition.state, partition.p
  if entry.count == 0 or entry.checked >= partition.log_end then return false end
  local floor = source:purge_floor(p)
  -- The target keeps what the source's retention deletes, so the log start does not count.
  if floor then return position.is_purged(entry.checked, 0, partition.log_end, floor) end
  if source.store then return source:may_compact(p) end
  -- A broker's directory does not reveal its policy, so retention could be the cause.
  return source:earliest(p) <= entry.first
end

-- The time before which the source's retention may have deleted a key. The target may be meant to
-- keep those.
local function retention_horizon(source)
  if not source.topic then return -math.huge end
  return os.time() * 1000 - retention(errors.must(source.topic:config()), "retention.ms")
end

--- Returns the tombstones to append to the target, sorted by key.
---@param partition table
---@return { key: string, timestamp: integer, headers?: table[] }[]
function missed_deletions.find(partition)
  if not are_possible(partition) then return {} end
  local range = ranges.read(partition, "source")
  if range.digest == partition.state.digest then return {} end

  local horizon_ms = range.is_trimmed and retention_horizon(partition.source) or -math.huge
  local timestamp =
    compare_keys.tombstone_time(partition.config, partition.source:count(), os.time() * 1000)
  local found, tombstones = ranges.compare_keys(partition), {}
  for _, key in ipairs(check.sorted_keys(found.only_target)) do
    local written_ms = found.only_target[key]
    if written_ms >= horizon_ms or written_ms < 0 then
      local headers = found.has_expired[key] and expired.HEADERS
      table.insert(tombstones, { key = key, timestamp = timestamp, headers = headers })
    end
  end
  return tombstones
end

return missed_deletions
