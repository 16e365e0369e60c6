-- Whether the source of a resumed copy is the one that it began with. A topic id alone cannot say:
-- librdkafka does not report it, a restored backup keeps it, and an import changes it. So the last
-- copied record must still be at its offset. Failures are raised as error objects.
local core = require "sediment.core"
local call = require "sediment.admin.call"
local equality = require "sediment.mirror.equality"

local identity = {}

local must = call.must

---@param partition table
---@param at table an end of the copy
---@param offset integer
---@return string?
local function digest_at(partition, at, offset)
  if offset < must(at:earliest(partition.p)) then return nil end
  local digest
  for _, key, value, timestamp, headers in at:records(partition.p, offset, offset + 1) do
    local record = { key = key, value = value, timestamp = timestamp, headers = headers }
    digest = core.digest("", { record }, partition.times)
  end
  return digest
end

--- Returns the time of the backup that a source was restored from, if any.
---@param source table
---@return string?
function identity.origin(source)
  local file = not source.is_cluster and io.open(source.where .. "/sediment.origin", "rb")
  if not file then return nil end
  local time = (file:read(20) or ""):match "^%d+"
  file:close()
  return time
end

--- Returns the reason if the source is another one.
---@param partition table
---@return string?
local function mismatch(partition)
  local source, state, p = partition.source, partition.state, partition.p
  local id = source:id()
  local other_id = id and state.id and id ~= state.id
  local last = digest_at(partition, source, state.from - 1)
  if not last and other_id then return "it has another topic id" end
  if not last and must(source:earliest(p)) >= state.from then
    local origin = identity.origin(source)
    if not origin or origin == state.origin then return nil end
    return ("it is a backup that no longer has offset %.0f"):format(state.from - 1)
  end
  if not last and not source:may_compact(p) then
    return ("it has no record at offset %.0f"):format(state.from - 1)
  end
  local copied = state.last
  if not copied and state.deleted == 0 then
    copied = digest_at(partition, partition.target, state.at - 1)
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
  call.fail("exists", REPLACED, partition.source.name, partition.p, partition.target.name, reason)
end

return identity
