-- Tables that follow under a scheduler. Its loop runs only during this step, so the other steps
-- change the topic while the table's coroutine is suspended in a wait.
local draw = require "lifecycle.draw"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local PATIENCE_MS = 3000
local scheduler, run_once = require "lifecycle.loop"()

local function now() return require("sediment.core").monotonic_ms() end

--- Returns the table's contents once they are as expected, or after a while.
function remote.follow(worker, step)
  require("sediment.scheduler.poller").fallback_ms = 50
  local name = ("%s %s %s"):format(step.topic, tostring(step.shared), tostring(step.readonly))
  worker.tables[name] = worker.tables[name] or {
    state = worker.must(worker.store(step.readonly, scheduler)
      :table(step.topic, { follow = true, shared = step.shared })),
  }
  local deadline, values = now() + PATIENCE_MS
  repeat
    run_once()
    values = {}
    pcall(function() -- A shared table raises until it has moved on to a recreated topic.
      for key, text in worker.tables[name].state:pairs() do values[key] = model.decode(text) end
    end)
  until model.describe(values) == step.expected or now() > deadline
  return { values = values }
end

steps.follow = {
  weight = 5, catches_up = true,
  draw = function(r)
    return {
      topic = draw.topic(r), process = draw.process(r),
      shared = r:chance(0.5) or nil, readonly = r:chance(0.3) or nil,
    }
  end,
  run = function(world, step, topic)
    local request = model.copy(step)
    request.expected = model.describe(model.values(topic))
    local values = world:call(step.process, "follow", request).values
    if not values then return "skipped" end
    model.check(topic, "a following table", values)
  end,
}

return { steps = steps, remote = remote }
