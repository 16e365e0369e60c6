-- Retention, compaction and `delete_records`, and the clock that drives them.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local function draw_step(r)
  return { topic = draw.topic(r), process = draw.process(r), command = r:chance(0.15) or nil }
end

local function clock_of(step) return not step.command and step.process or nil end

steps.clock = {
  weight = 3, disturbs = true,
  draw = function(r)
    local hours = r:pick { 1, 3, 25, 25, 200, 800 }
    return { hours = r:sometimes("clock steps back", 0.4) and -hours or hours }
  end,
  run = function(world, step)
    world.now = world.now + (step.hours or 25) * model.HOUR
    world:tally "answered"
  end,
}

function remote.roll(worker, name) worker.must(worker.topic(name):roll "all") end

steps.roll = {
  weight = 2,
  draw = function(r) return { topic = draw.topic(r), process = draw.process(r) } end,
  run = function(world, step) world:call(step.process, "roll", step.topic) end,
}

function remote.compact(worker, name)
  remote.roll(worker, name)
  worker.must(worker.topic(name):compact { force = true })
end

steps.compact = {
  weight = 3, draw = draw_step,
  run = function(world, step, topic)
    if step.command then
      world:command({ "compact", topic.name, "--roll", "--store", "store" }, not topic.compact)
    else
      world:call(step.process, "compact", topic.name, { policy = not topic.compact })
    end
    world:observe(topic, { clean = world:time(clock_of(step)) })
  end,
}

--- Lets the present tombstones expire.
steps.expire_tombstones = {
  weight = 4,
  draw = function(r) return { topic = draw.topic(r) } end,
  run = function(world, _, topic)
    if not topic.compact then return "skipped" end
    world:perform { op = "compact", topic = topic.name }
    world:perform { op = "clock", hours = topic.tombstone_ms / model.HOUR }
    world:perform { op = "compact", topic = topic.name }
    world:tally "answered"
  end,
}

--- Lets the records that are older than the clock expire.
steps.expire_records = {
  weight = 2,
  draw = function(r) return { topic = draw.topic(r) } end,
  run = function(world, _, topic)
    if not topic.delete or topic.retention_ms < 0 then return "skipped" end
    world:perform { op = "roll", topic = topic.name }
    world:perform { op = "clock", hours = topic.retention_ms / model.HOUR + 1 }
    world:perform { op = "maintain" }
    world:tally "answered"
  end,
}

function remote.maintain(worker)
  local report = worker.must(worker.store():maintain())
  worker.must(report.failed == 0, report.reason, report.code)
end

steps.maintain = {
  weight = 3, draw = draw_step,
  run = function(world, step)
    if step.command then
      world:command { "maintain", "--store", "store" }
    else
      world:call(step.process, "maintain")
    end
    world:observe(nil, { clean = world:time(clock_of(step)) })
  end,
}

function remote.delete_records(worker, r)
  worker.must(worker.topic(r.topic):delete_records(r.before, r.partition))
end

steps.delete_records = {
  weight = 2,
  draw = function(r)
    return { topic = draw.topic(r), process = draw.process(r), nth = r:int(0, 9) }
  end,
  run = function(world, step, topic)
    if #topic.records == 0 then return "skipped" end
    local last = topic.records[(step.nth or 0) % #topic.records + 1]
    local request = { topic = topic.name, partition = last.partition, before = last.offset + 1 }
    if not world:call(step.process, "delete_records", request, { policy = not topic.delete }) then
      return
    end
    world:observe(topic, { before = { [last.partition] = request.before } })
    if not last.cause then fault("delete_records left %s", last.label) end
  end,
}

return { steps = steps, remote = remote }
