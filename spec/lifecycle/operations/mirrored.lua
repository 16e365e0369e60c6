-- A job with windows over a topic that is filled one partition after the other, with the status of
-- a mirror from a cluster. No record may be late, and only complete minutes may close.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local TOPIC, CONFIG = "fetched", { cleanup_policy = "delete", retention_ms = -1, partitions = 2 }
local START, MINUTE = 1500000000000, 60000 -- No clock of a history is that early.

-- Each pass brings two minutes, and takes a step for each partition.
function remote.fetch_partition(worker, count)
  local mirrored, store, p = require "mirrored", worker.store(), count % 2
  local topic = worker.must(store:topic(TOPIC, CONFIG))
  mirrored.report(store, TOPIC, false)
  for minute = count - p, count - p + 1 do
    local options = { partition = p, timestamp = START + minute * MINUTE, sync = true }
    worker.must(topic:append("k", "", options))
  end
  if p == 1 then mirrored.report(store, TOPIC, true) end
end

function remote.count_fetched(worker)
  local job = worker.must(worker.store():job(require("mirrored").script({ TOPIC }, START)))
  worker.must(job:wait())
  return worker.must(job:close())
end

steps.mirrored_windows = {
  weight = 2, catches_up = true,
  draw = function(r)
    return { process = draw.process(r), crash = r:chance(0.5) and r:int(1, 14000) or nil }
  end,
  run = function(world, step)
    local count, closed = world.stored.fetched or 0, 0
    world:call(step.process, "fetch_partition", count)
    world.stored.fetched = count + 1
    local is_done = world:call(step.process, "count_fetched", step, nil, step.crash)
    for minute, n in pairs((world:read_store("store").minute_counts or { values = {} }).values) do
      if n ~= "2" then fault("minute %s of a mirrored topic has %s records", minute, n) end
      closed = closed + 1
    end
    local due = math.max(0, count - 1 + count % 2)
    if is_done and closed ~= due then fault("%d mirrored minutes closed, not %d", closed, due) end
  end,
}

return { steps = steps, remote = remote }
