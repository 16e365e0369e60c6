-- Whether the source of a resumed copy is the one that it began with. A topic id alone cannot say:
-- a restored backup keeps it, an import changes it, and librdkafka before 2.3 reports none.
local errors = require "sediment.base.errors"
local position = require "sediment.topic.position"
local ranges = require "sediment.copy.compare.ranges"
local reader = require "sediment.copy.reader"

local source_check = {}

local REPLACED = "%s-%d is not the source that was copied to '%s': %s. It was recreated or "
  .. "restored, or is in another store; copy it to a new topic"

-- The journal lacks the last record's digest after an interruption, but the target may have it.
local function saved_position(partition)
  local entry = partition.state
  local digest = entry.last
  if not digest and entry.deleted == 0 then
    digest = reader.digest_at(partition.target, partition.p, entry.at - 1, partition.times)
  end
  local last = digest and { offset = entry.from - 1, digest = digest }
  return { offset = entry.from, fingerprints = { last } }
end

-- Compares all that both sides still have, and returns the difference.
local function compare_records(partition, has_other_id)
  local source, target = ranges.read(partition, "source"), ranges.read(partition, "target")
  local _, difference = ranges.compare(partition, source, target, not has_other_id)
  return difference
end

-- Returns the reason if the source is another one.
local function find_mismatch(partition)
  local source, entry, p = partition.source, partition.state, partition.p
  local last = entry.from - 1
  local has_other_id = position.is_other_topic(entry.id, source:id())
  local log = reader.position_log(source, p, entry.from, partition.times)
  log.may_have_gaps = true -- Asking a cluster for its policy is left until there is one.
  local verdict = position.check(saved_position(partition), log)
  if verdict == "same" and not has_other_id then return nil end

  if last < log.log_end and log.digest_at(last) then
    if verdict == "same" or verdict == "unknown" then
      return compare_records(partition, has_other_id)
    end
    return ("it has another record at offset %.0f"):format(last)
  end
  if has_other_id then return "it has another topic id" end
  if last < log.start then
    local origin = source:origin()
    if not origin or origin == entry.origin then return nil end
    return ("it is a backup that no longer has offset %.0f"):format(last)
  end
  if verdict == "unknown" and source:may_compact(p) then
    return compare_records(partition, false)
  end
  return ("it has no record at offset %.0f"):format(last)
end

--- Fails with `exists` if the source is another one.
---@param partition table
function source_check.check(partition)
  if partition.state.count == 0 then return end
  local reason = find_mismatch(partition)
  if not reason then return end
  errors.fail("exists", REPLACED, partition.source.name, partition.p, partition.target.name, reason)
end

return source_check
