-- Writers that use no table: `append` and `produce`, also with another client's partitioner.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local partitioners = require "lifecycle.partitioners"

local steps, remote = {}, {}

function remote.append(worker, write)
  local topic = worker.topic(write.topic)
  local options = { partition = write.partition, timestamp = write.timestamp }
  local before = worker.now or math.floor(require("system").gettime() * 1000)
  local offset, partition
  if write.async then
    local pending = worker.must(topic:append_async(write.key, write.text, options))
    offset, partition = worker.must(pending:wait())
  elseif next(options) then
    offset, partition = worker.must(topic:append(write.key, write.text, options))
  else
    offset, partition = worker.must(topic:append(write.key, write.text))
  end
  return { offset = offset, partition = partition, before = before }
end

--- The partitions that a write may reach, and the one that it must. A tombstone without an explicit
--- partition also deletes the key where the topic's partitioner put it earlier.
local function partitions_of(topic, step, value)
  local name = step.partitioner or topic.partitioner
  local own, reached = partitioners.partition(name, step.key, topic.partitions), {}
  for _, count in ipairs((value or step.partitioner) and { topic.partitions } or topic.counts) do
    reached[partitioners.partition(name, step.key, count)] = true
  end
  return reached, own
end

--- Accepts the records of a write, and returns the one in the key's partition.
local function observe_write(world, step, topic, value, acknowledged)
  local reached, own = partitions_of(topic, step, value)
  local record
  local function append(r)
    if r.key ~= step.key or r.value ~= value or not reached[r.partition] then return false end
    if r.partition ~= own then return true end
    if record then return false end
    record = r
    return true
  end
  world:observe(topic, { append = append, now = world:time(step.process) })
  if not acknowledged then return nil end
  if not record then fault("the acknowledged write of %s is not in partition %s", step.key, own) end
  if not value then model.revoke(topic, step.key, reached) end
  return record
end

local function draw_write(r)
  return {
    topic = draw.topic(r), key = draw.key(r), tombstone = r:chance(0.25) or nil,
    partitioner = r:sometimes("foreign writer", 0.5, r:pick(partitioners.NAMES)),
  }
end

steps.append = {
  weight = 10, always = true,
  draw = function(r)
    local step = draw_write(r)
    step.process, step.async = draw.process(r), r:chance(0.1) or nil
    step.minutes = r:sometimes("timestamps", 0.4, r:pick { -3000, -10, 10, 10, 3000 })
    step.malformed = r:sometimes("malformed", 0.15)
    return step
  end,
  run = function(world, step, topic)
    local value = not step.tombstone and world:new_value() or nil
    local write = { topic = topic.name, key = step.key, async = step.async }
    write.text = step.malformed and value or model.encode(value)
    if step.partitioner then write.partition = select(2, partitions_of(topic, step, value)) end
    if step.minutes then
      -- Rounding gives records in different partitions equal timestamps.
      local minutes = math.floor((world:time(step.process) - world.epoch) / 60000)
      write.timestamp = world.epoch + (minutes + step.minutes) * 60000
    end
    local too_late = (step.minutes or 0) > 60 and not topic.any_timestamp
    local result = world:call(step.process, "append", write, { invalid_timestamp = too_late })
    if not result then return end
    local r = observe_write(world, step, topic, value, true)
    if r.offset ~= result.offset or r.partition ~= result.partition then
      fault("append returned %s@%s for %s", result.partition, result.offset, r.label)
    end
    if r.timestamp < (write.timestamp or result.before) then
      fault("%s is dated before its append at %s", r.label, write.timestamp or result.before)
    end
  end,
}

--- Makes logs long enough for batches, segments and commits to end at different places.
steps.load = {
  weight = 3,
  draw = function(r)
    return { topic = draw.topic(r), process = draw.process(r), count = r:int(2, 12) }
  end,
  run = function(world, step, topic)
    for i = 1, step.count or 2 do
      local key = draw.KEYS[(i - 1) % #draw.KEYS + 1]
      world:perform { op = "append", topic = topic.name, process = step.process, key = key }
    end
    world:tally "answered"
  end,
}

steps.produce = {
  weight = 2,
  draw = function(r)
    local step = draw_write(r)
    step.crash = draw.crash(r, 10)
    return step
  end,
  run = function(world, step, topic)
    local value = not step.tombstone and world:new_value() or nil
    disk.write(world:path "input.txt", ("%s|%s\n"):format(step.key, model.encode(value) or ""))
    local words = { "produce", topic.name, "input.txt", "-K", "|", "-Z", "--store", "store" }
    if step.partitioner then
      words[#words + 1] = "--partition=" .. select(2, partitions_of(topic, step, value))
    end
    step.process = nil
    observe_write(world, step, topic, value, world:command(words, false, step.crash))
  end,
}

return { steps = steps, remote = remote }
