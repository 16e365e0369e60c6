-- Whether the source of a resumed copy is the one that it began with. A topic id alone cannot say:
-- librdkafka does not report it, a restored backup keeps it, and an import changes it. So the last
-- copied record must still be at its offset.
local equality = require "sediment.copy.compare.ranges"
local errors = require "sediment.base.errors"
local reader = require "sediment.copy.reader"

local identity = {}

--- Returns the reason if the source is another one.
---@param partition table
---@return string?
local function mismatch(partition)
  local source, state, p = partition.source, partition.state, partition.p
  local id = source:id()
  local other_id = id and state.id and id ~= state.id
  local last = reader.digest_at(source, p, state.from - 1, partition.times)
  if not last and other_id then return "it has another topic id" end
  if not last and source:earliest(p) >= state.from then
    local origin = source:origin()
    if not origin or origin == state.origin then return nil end
    return ("it is a backup that no longer has offset %.0f"):format(state.from - 1)
  end
  if not last and not source:may_compact(p) then
    return ("it has no record at offset %.0f"):format(state.from - 1)
  end
  local copied = state.last
  if not copied and state.deleted == 0 then
    copied = reader.digest_at(partition.target, p, state.at - 1, partition.times)
  end
  if last and copied and last ~= copied then
    return ("it has another record at offset %.0f"):format(state.from - 1)
  end
  if last and copied and not other_id then return nil end
  local sides = { equality.side(partition, "source"), equality.side(partition, "target") }
  return select(2, equality.judge(partition, sides[1], sides[2], not other_id))
end

local REPLACED = "%s-%d is not the source that was copied to '%s': %s. It was recreated or "
  .. "restored, or is in another store; copy it to a new topic"

---@param partition table
function identity.check(partition)
  local reason = partition.state.count > 0 and mismatch(partition)
  if not reason then return end
  errors.fail("exists", REPLACED, partition.source.name, partition.p, partition.target.name, reason)
end

return identity
