-- A remote tier in a directory. Maintenance uploads closed segments and evicts them at once.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local function url_of(world) return "file://" .. world:path "tier" end

steps.enable_tier = {
  weight = 1,
  draw = function(r) return { topic = draw.topic(r) } end,
  run = function(world, step, topic)
    -- A backup from before the tier does not know that location.
    if topic.compact or world.outside.tier and not world.stored.tier then return "skipped" end
    if not world.stored.tier then
      local setting = "remote.storage.url=" .. url_of(world)
      world:command { "defaults", "--set", setting, "--store", "store" }
      world.stored.tier, world.outside.tier = true, true
    end
    local config = { remote_storage_enable = true, local_retention_bytes = 0 }
    world:call(step.process, "alter", { name = topic.name, config = config })
    topic.tiered = true
  end,
}

--- Returns the offset at which the uploaded segments of each partition end.
function remote.uploaded(worker, name)
  local ends = {}
  for p, stats in pairs(worker.must(worker.topic(name):stats()).partitions) do
    ends[p] = stats.remote and stats.remote.end_offset or 0
  end
  return ends
end

local function upload(world, step)
  world:perform { op = "roll", topic = step.topic, process = step.process }
  world:perform { op = "maintain", process = step.process }
  return world:call(step.process, "uploaded", step.topic)
end

local function draw_step(r) return { topic = draw.topic(r), process = draw.process(r) } end

--- A store that is restored from the tier alone has exactly the uploaded records.
steps.restore_tier = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    if not topic.tiered or #topic.records == 0 then return "skipped" end
    local ends, expected = upload(world, step), {}
    for _, r in ipairs(topic.records) do
      if r.offset >= ends[r.partition] then fault("maintenance did not upload %s", r.label) end
      expected[r.label] = true
    end
    if not next(expected) then return end
    world:remove "restored"
    world:command { "restore", url_of(world), "restored" }
    local log = world:read_store("restored")[topic.name]
    for _, r in ipairs(log and log.records or {}) do
      local label = model.label(topic.name, r)
      if not expected[label] then fault("the restored store has the deleted record %s", label) end
      expected[label] = nil
    end
    if next(expected) then fault("the restored store lacks %s", (next(expected))) end
  end,
}

--- A second store appends to the topic and maintains itself. Returns the code of a failure.
function remote.rival(worker, request)
  return worker.using("rival", false, function(store)
    local topic = worker.must(store:topic(request.topic))
    worker.must(topic:append("k1", model.encode "rival", { partition = 0 }))
    worker.must(topic:roll(0))
    if request.deletes then worker.must(topic:delete_records(topic:latest(0), 0)) end
    return { code = worker.must(store:maintain()).code }
  end)
end

function remote.maintain_code(worker)
  return { code = worker.must(worker.store():maintain()).code }
end

-- A process on the system's clock can change the tier at any time, which outdates a backup.
local function has_tier_thread(world)
  for id in pairs(world.workers) do
    if id ~= 1 and id ~= 2 and id ~= "observer" then return true end
  end
  return false
end

--- A backup claims the tier, and the store takes it back. The rival then goes on in vain.
steps.rival_claim = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    if not topic.tiered then return "skipped" end
    upload(world, step)
    world:remove "rival"
    if not world:command({ "backup", "rival", "--store", "store" }, world.crashed) then return end
    local claim = { "tier", "--claim", "--store", "rival" }
    if not world:command(claim, has_tier_thread(world)) then return end
    if world:call(step.process, "maintain_code").code ~= "fenced" then fault "two owners" end
    world:observe(nil, { clean = world:time(step.process) }) -- It still cleans the other topics.
    world:command { "tier", "--claim", "--force", "--store", "store" }
    local result = world:call(step.process, "rival", { topic = topic.name, deletes = true })
    if result.code ~= "fenced" then fault "the previous owner is not fenced" end
    world:perform { op = "restore_tier", topic = step.topic, process = step.process }
  end,
}

--- A restored store uploads. The owner goes on, and a later restore has only its records.
steps.rehearsal = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    if not topic.tiered then return "skipped" end
    upload(world, step)
    world:remove "rival"
    world:command { "restore", url_of(world), "rival" }
    world:call(step.process, "rival", { topic = topic.name })
    world:perform { op = "append", topic = step.topic, process = step.process }
    world:perform { op = "restore_tier", topic = step.topic, process = step.process }
  end,
}

--- While the tier is down, a new table is complete or reports the outage.
steps.tier_outage = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    if not topic.tiered then return "skipped" end
    upload(world, step)
    assert(os.rename(world:path "tier", world:path "unmounted"))
    local logs = world:call(step.process, "observe", { path = "store" }, { unavailable = true })
    assert(os.rename(world:path "unmounted", world:path "tier"))
    if logs then model.check(topic, "a table during an outage", logs[topic.name].values) end
  end,
}

return { steps = steps, remote = remote }
