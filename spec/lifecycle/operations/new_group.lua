-- A group that begins after a deletion was purged, and reads one record in each of several
-- processes. Its topic is compacted by the other steps too, so the purge floor can rise meanwhile.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local NAME, DAY = "newcomers", 86400000

local function purge_floor(topic) return topic:stats().partitions[0].purge_floor end

function remote.purge_for_new_group(worker)
  local store, must = worker.store(), worker.must
  local topic = must(store:topic(NAME, { cleanup_policy = "compact", partitions = 1 }))
  for _, key in ipairs { "a", "b", "c", "gone" } do must(topic:append(key, "v")) end
  local tombstone = must(topic:append("gone", nil))
  must(topic:append("last", "v"))
  must(topic:roll())
  local now = require("sediment.core").now(store)
  for _, time in ipairs { now, now + 400 * DAY } do
    must(topic:compact { now = time, force = true })
  end
  return purge_floor(topic) == tombstone
end

-- Returns the next key, or "resync".
function remote.read_as_new_group(worker, group)
  local store = worker.store()
  local consumer = worker.must(store:consumer { group = group, topics = { NAME } })
  local records, message, code = consumer:poll { max = 1 }
  if records then worker.must(consumer:commit()) end
  consumer:close()
  return code == "resync" and code or worker.must(records, message, code)[1].key
end

steps.new_group = {
  weight = 1,
  draw = function(r)
    return { process = draw.process(r), second = draw.process(r), third = draw.process(r) }
  end,
  run = function(world, step)
    if not world:call(step.process, "purge_for_new_group") then return "skipped" end
    local group = "new" .. world:unique()
    local readers = { step.process, step.second or 1, step.third or 1 }
    for i, key in ipairs { "a", "b", "c" } do
      local found = world:call(readers[i], "read_as_new_group", group)
      if found ~= key then fault("a new group got %s, not %s", found, key) end
    end
  end,
}

return { steps = steps, remote = remote }
