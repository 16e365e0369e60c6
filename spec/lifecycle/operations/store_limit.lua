-- One process sets store.max.bytes and fills a store, and another maintains it. The limit would
-- upset the model of the history's store, so the step has a store of its own.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local SEGMENT, RECORDS = 20000, 8
local TOPICS = { kept = {}, log = { retention_bytes = "1GB", retention_groups = "g" } }

local function open(worker, path)
  return worker.must(require("sediment").open(path, { background = false }))
end

function remote.exceed_limit(worker, request)
  local path, read = request.path, request.read
  local must, store = worker.must, open(worker, path)
  must(store:set_defaults { store_max_bytes = 0, segment_bytes = SEGMENT })
  for name, config in pairs(TOPICS) do
    local topic = must(store:topic(name, config))
    for _ = 1, RECORDS do must(topic:append("k", ("x"):rep(SEGMENT - 1000))) end
  end
  local consumer = must(store:consumer { group = "g", topics = { "log" } })
  must(consumer:commit { log = { [0] = read } })
  must(consumer:close())
  return must(store:close())
end

function remote.maintain_limit(worker, path)
  local store = open(worker, path)
  local reason = worker.must(store:maintain()).reason or ""
  local kept, log = store:topic("kept"):earliest(), store:topic("log"):earliest()
  worker.must(store:close())
  os.execute(("rm -r '%s'"):format(path))
  return ("%d, %d, %s"):format(kept, log, reason:match "not enrolled: kept" or reason)
end

steps.store_limit = {
  weight = 1,
  draw = function(r)
    return { process = draw.process(r), second = draw.process(r), read = r:int(0, RECORDS) }
  end,
  run = function(world, step)
    local path, read = world:path("limited" .. world:unique()), step.read or 0
    world:call(step.process, "exceed_limit", { path = path, read = read })
    local found = world:call(step.second or 1, "maintain_limit", path)
    local expected = ("0, %d, not enrolled: kept"):format(math.min(read, RECORDS - 1))
    if found ~= expected then fault("store.max.bytes left %s instead of %s", found, expected) end
  end,
}

return { steps = steps, remote = remote }
