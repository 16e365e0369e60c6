-- Erasing a key.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local formats = require "lifecycle.operations.formats"
local jobs = require "lifecycle.operations.jobs"
local model = require "lifecycle.model"

local steps, remote = {}, {}

function remote.erase(worker, step)
  local key, options = step.key, step.as_hex and { key_format = "hex" } or nil
  if options then key = formats.to_hex(key) end
  worker.must(worker.topic(step.topic):erase(key, options))
end

steps.erase = {
  weight = 2,
  draw = function(r)
    return draw.keyed(r, {
      command = r:chance(0.3) or nil, unknown = r:chance(0.3) or nil, crash = draw.crash(r, 10),
      as_hex = r:chance(0.3) or nil,
    })
  end,
  run = function(world, step, topic)
    if not topic.compact then return "skipped" end -- event_keys.lua erases from an event topic.
    if step.unknown then step.key = "unknown" end
    local old, done = model.values(topic)[step.key]
    jobs.erasing(world, topic, step.key)
    if step.command then
      local words = { "erase", topic.name, step.key, "--store", "store" }
      done = world:command(words, false, step.crash)
    else
      done = world:call(step.process, "erase", step, {}, step.crash)
    end
    local now = world:time(not step.command and step.process)
    local function append(r) return r.key == step.key and not r.value end
    world:observe(topic, { append = append, now = now, clean = now })
    if not done then
      local value = model.values(topic)[step.key]
      if value and value ~= old then fault("an interrupted erase of %s left %s", old, value) end
      return
    end
    for _, r in ipairs(topic.records) do
      if r.key == step.key and r.value then fault("erase left %s", r.label) end
    end
  end,
}

return { steps = steps, remote = remote }
