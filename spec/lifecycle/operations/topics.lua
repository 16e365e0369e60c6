-- Creating and recreating topics, and adding partitions.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local jobs = require "lifecycle.operations.jobs"
local model = require "lifecycle.model"
local partitioners = require "lifecycle.partitioners"

local steps, remote = {}, {}

local MOST_PARTITIONS = 5

function remote.create(worker, request)
  local store = worker.store()
  worker.must(store:delete_topic(request.name, { if_exists = true }))
  worker.must(store:topic(request.name, request.config))
end

function remote.alter(worker, request)
  worker.must(worker.topic(request.name):alter(request.config))
end

function remote.declare(worker, request)
  local topic = worker.must(worker.store():topic(request.name, { partitions = request.partitions }))
  return worker.must(topic:partitions())
end

local function config_of(step)
  return {
    cleanup_policy = step.policy or "compact", partitions = step.partitions or 1,
    retention_ms = step.retention_hours and step.retention_hours * model.HOUR or -1,
    delete_retention_ms = (step.tombstone_hours or 0) * model.HOUR,
    segment_bytes = step.segment_bytes, file_delete_delay_ms = 0,
    message_timestamp_after_max_ms = step.any_timestamp and "forever" or nil,
  }
end

--- Deletes the topic first if it exists.
steps.create = {
  weight = 1, creates = true,
  draw = function(r)
    local step = {
      topic = draw.topic(r), process = draw.process(r),
      partitions = r:sometimes("partitions", 0.9, r:int(2, 4)),
      policy = r:among("policy", { "compact", "compact,delete", "delete", "compact" }),
      tombstone_hours = r:pick { 0, 0, 24 }, retention_hours = r:pick { 2, 168, 168, false } or nil,
      segment_bytes = r:pick { 300, false } or nil, any_timestamp = r:chance(0.5) or nil,
      partitioner = r:sometimes("topic partitioner", 0.7, r:pick(partitioners.NAMES)),
    }
    step.tiered = step.policy == "delete" and r:chance(0.6) or nil
    return step
  end,
  run = function(world, step)
    local config, replaced = config_of(step), world.stored.topics[step.topic]
    if replaced then jobs.recreating(world, replaced) end
    config.partitioner = step.partitioner
    world:call(step.process, "create", { name = step.topic, config = config })
    local topic = model.new {
      name = step.topic, id = world:unique(), partitions = config.partitions,
      compact = config.cleanup_policy:find "compact", delete = config.cleanup_policy:find "delete",
      retention_ms = config.retention_ms, tombstone_ms = config.delete_retention_ms,
      partitioner = config.partitioner or "murmur2", any_timestamp = step.any_timestamp,
      segment_bytes = step.segment_bytes,
    }
    world.stored.topics[step.topic] = topic
    if step.tiered then world:perform { op = "enable_tier", topic = topic.name } end
  end,
}

steps.add_partitions = {
  weight = 2,
  draw = function(r)
    return { topic = draw.topic(r), process = draw.process(r), count = r:int(1, 2),
      command = r:chance(0.2) or nil }
  end,
  run = function(world, step, topic)
    local count = math.min(topic.partitions + (step.count or 1), MOST_PARTITIONS)
    if count == topic.partitions then return "skipped" end
    if step.command then
      world:command { "topics", topic.name, "--partitions", count, "--store", "store" }
    else
      world:call(step.process, "alter", { name = topic.name, config = { partitions = count } })
    end
    local declaration = { name = topic.name, partitions = topic.partitions }
    topic.partitions, topic.counts[#topic.counts + 1] = count, count
    -- A program that restarts still declares the earlier number.
    local found = world:call(step.process, "declare", declaration)
    if found ~= count then fault("a declared topic has %d partitions, not %d", found, count) end
  end,
}

return { steps = steps, remote = remote }
