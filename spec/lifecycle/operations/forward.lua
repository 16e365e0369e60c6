-- A job without a checkpoint that forwards records with `append_async` to a store that can reject
-- them. It commits only what arrived, and does not repeat what it has committed.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps = {}

local SCRIPT = [[
local model = require "lifecycle.model"
local target
return {
  topics = { %q },
  init = function()
    local hub = assert(require("sediment").open("hub", { background = false }))
    target = assert(hub:topic("hub", { max_message_bytes = %d }))
  end,
  on_record = function(record)
    record.value = model.decode(record.value)
    assert(target:append_async(model.label(record.topic, record), "x"))
  end,
}]]

local function forwarded(world)
  local labels = {}
  local hub = disk.exists(world:path "hub/sediment.topics") and world:read_store("hub").hub
  for _, r in ipairs(hub and hub.records or {}) do labels[r.key] = true end
  world:remove "hub"
  return labels
end

steps.forward = {
  weight = 3, catches_up = true,
  draw = function(r) return draw.reader(r, { rejected = r:sometimes("rejected", 0.4) }) end,
  run = function(world, step, topic)
    local name = "forward_" .. topic.name .. ".lua"
    topic.forwarded = topic.forwarded or { arrived = {}, committed = {} }
    local job = topic.forwarded
    disk.write(world:path(name), SCRIPT:format(topic.name, step.rejected and 1 or 100000))
    local words = { "run", name, "--store", "store", job.stuck and "--from=earliest" or nil }
    if job.stuck then job.committed = {} end
    local lost = job.started and model.unread(topic, job.committed) or {}
    local resync = not job.stuck and topic.compact and (lost.deletions or lost.records)
    local done, why = world:finish_command(world:start_reader(words, step), resync or step.rejected)
    job.started, job.stuck = true, not done and (job.stuck or resync and why == "failed")
    for label in pairs(forwarded(world)) do
      if job.committed[label] then fault("a job repeated %s, which it had committed", label) end
      job.arrived[label] = true
    end
    if not done then return end
    for _, r in ipairs(topic.records) do
      if not job.arrived[r.label] then fault("a job committed %s, which never arrived", r.label) end
    end
    model.mark_read(topic, job.committed)
  end,
}

return { steps = steps }
