-- An exactly-once job whose on_change counts the changes of a table in another table. Each record
-- causes one change, which must be counted even if the record then fails.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local SCRIPT = [[
local TABLE, LOG = { cleanup_policy = "compact" }, { cleanup_policy = "delete", retention_ms = -1 }
local other, signals, tallies, awaited
return {
  topics = { "triggers", signals = TABLE, tallies = TABLE, misfires = LOG },
  from = { "triggers" }, dead_letter = "misfires", exactly_once = true, commit_every = 2,
  init = function(_, store)
    other = assert(require("sediment").open("store", { background = false }))
    tallies = assert(store:table "tallies")
    signals = assert(store:table("signals", { on_change = function(_, value)
      if awaited and value == awaited then assert(tallies:incr("changes", 1, { init = 0 })) end
    end }))
  end,
  on_record = function(record)
    assert(tallies:incr("handled", 1, { init = 0 }))
    local topic = assert(other:topic "signals")
    awaited = "at " .. topic:latest()
    assert(topic:append("signal", awaited, { sync = true }) and signals:update())
    assert(record.value == "g", "misfire")
  end,
}]]
local RUN = { "run", "reactions.lua", "--store", "store" }

function remote.trigger(worker, kinds)
  local config = { cleanup_policy = "delete", retention_ms = -1 }
  local topic = worker.must(worker.store():topic("triggers", config))
  for kind in kinds:gmatch "." do worker.must(topic:append("k", kind, { sync = true })) end
end

function remote.recreate_tallies(worker)
  worker.must(worker.store():delete_topic "tallies")
  worker.must(worker.store():topic("tallies", { cleanup_policy = "compact" }))
end

local function recreate(world, step)
  world:call(step.process, "recreate_tallies")
  if world:command(RUN, true) then fault "a job has continued with a recreated table" end
  world:command { "run", "reactions.lua", "--store", "store", "--keep-state" }
  world.stored.triggers = ""
end

--- `records` has a letter for each: g is good, and f fails.
steps.reactions = {
  weight = 2, catches_up = true,
  draw = function(r)
    return {
      records = r:pick { "f", "gf", "fg", "ffg" }, process = draw.process(r),
      recreate = r:chance(0.3) or nil, crash = r:chance(0.3) and r:int(1, 5000) or nil,
    }
  end,
  run = function(world, step)
    local kinds = step.records or "f"
    local all = (world.stored.triggers or "") .. kinds
    world.stored.triggers = all
    world:call(step.process, "trigger", kinds)
    disk.write(world:path "reactions.lua", SCRIPT)
    if not world:command(RUN, false, step.crash) then return end
    local tallies = world:read_store("store").tallies.values
    for name, wanted in pairs { changes = #all, handled = #all:gsub("f", "") } do
      if tonumber(tallies[name] or 0) ~= wanted then
        fault("a job's tally of '" .. name .. "' is %s, not %s", tallies[name], wanted)
      end
    end
    if step.recreate then recreate(world, step) end
  end,
}

return { steps = steps, remote = remote }
