-- Once another process has added partitions, a call without one covers them all or raises.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local handles = {} -- by name, in the process that has created the topic

function remote.create_narrow(worker, name)
  local configs = { partitions = 1, cleanup_policy = "delete" }
  handles[name] = worker.must(worker.store():topic(name, configs))
  worker.must(handles[name]:append("k", "v"))
  return handles[name]:latest()
end

function remote.widen(worker, name)
  local topic = worker.must(worker.store():topic(name))
  worker.must(topic:alter { partitions = 2 })
  return worker.must(topic:append("k", "v", { partition = 1 }))
end

function remote.omit_partition(worker, name)
  local topic, count = handles[name], 0
  handles[name] = nil
  for _ in topic:records() do count = count + 1 end
  local has_latest = pcall(topic.latest, topic)
  worker.must(worker.store():delete_topic(name))
  return ("%d records, and %s"):format(count, has_latest and "an offset" or "an error")
end

steps.omitted_partition = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local name = "widened" .. world:unique()
    world:call(step.process, "create_narrow", name)
    world:call(step.second or 1, "widen", name)
    local found = world:call(step.process, "omit_partition", name)
    if found ~= "2 records, and an error" then fault("calls without a partition gave %s", found) end
  end,
}

return { steps = steps, remote = remote }
