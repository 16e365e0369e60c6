-- A mirror of each topic to a store of its own. Unlike a copy, it outlives a recreated source.
local configs = require "lifecycle.operations.configs"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local PATIENCE_MS = 60000

local function content(r)
  return ("%d %s=%s at %.0f"):format(r.partition, r.key, r.value or "null", r.timestamp)
end

local function has_future_records(world, mirror, topic)
  for _, r in ipairs(mirror.any_timestamp and {} or topic.records) do
    if r.timestamp > world:time() + model.HOUR then return true end
  end
end

--- The target has each of the source's values once, in their order.
local function compare_records(topic, log)
  local offsets, counts, before = {}, {}, {}
  for _, r in ipairs(log.records) do
    offsets[content(r)], counts[content(r)] = r.offset, (counts[content(r)] or 0) + 1
  end
  for _, r in ipairs(topic.records) do counts[content(r)] = (counts[content(r)] or 0) - 1 end
  for _, r in ipairs(topic.removed) do
    counts[content(r)] = math.max(0, (counts[content(r)] or 0) - 1)
  end
  for _, r in ipairs(topic.records) do
    local offset = offsets[content(r)]
    if not offset then fault("the mirror succeeded but lacks %s", r.label) end
    if r.value and counts[content(r)] > 0 then fault("the mirror has repeated %s", r.label) end
    if r.value and offset < (before[r.partition] or 0) then
      fault("the mirror has moved %s", r.label)
    end
    if r.value then before[r.partition] = offset end
  end
end

--- Each partition of the target has the source's latest values. It may keep what has expired.
local function compare_keys(topic, log)
  local ours, theirs = model.latest(topic.records), model.latest(log.records)
  for p, partition in pairs(ours) do
    for key, r in pairs(partition) do
      if ((theirs[p] or {})[key] or {}).value ~= r.value then
        fault("the mirror lacks %s", r.label)
      end
    end
  end
  for p, partition in pairs(topic.delete and {} or theirs) do
    for key, r in pairs(partition) do
      if r.value and not (ours[p] or {})[key] then fault("the mirror has kept %s", content(r)) end
    end
  end
end

--- `catch_up(justified)` returns true, or nil and "killed" or the kind of failure.
local function run(world, topic, path, catch_up)
  local mirror = world.outside[path]
    or { restores = world.restores, any_timestamp = topic.any_timestamp }
  world.outside[path] = mirror
  configs.prepare_target(world, topic, path)
  local done, why = catch_up(mirror.restores ~= world.restores and not topic.compact
    or has_future_records(world, mirror, topic))
  if done then
    local log = world:read_store(path)[topic.name]
    if topic.compact then compare_keys(topic, log) else compare_records(topic, log) end
  elseif why ~= "killed" then
    world:remove(path)
    world.outside[path] = nil
  end
end

function remote.drop_target(worker, request)
  worker.using(request.path, false, function(store)
    if store:topic(request.topic) then worker.must(store:delete_topic(request.topic)) end
  end)
end

-- A second site and the target mirror to each other. The comparison finds any echo.
local function exchange(world, topic, path)
  local peer = path .. "-peer"
  -- The target may have kept the policy script of a source that was recreated since.
  configs.prepare_target(world, { name = topic.name, has_policy = true }, peer)
  world:command { "copy", "--source-id", "target", path, topic.name, peer }
  world:command { "copy", "--source-id", "peer", peer, topic.name, path }
  world:remove(peer)
end

--- With `drop` the target's topic is deleted first, and its progress is retained.
steps.mirror = {
  weight = 5, catches_up = true,
  draw = function(r)
    return draw.reader(r, { drop = r:chance(0.2) or nil, peer = r:chance(0.3) or nil })
  end,
  run = function(world, step, topic)
    local path = "mirror-" .. topic.name
    local arguments = { "copy", "--source-id", "lifecycle", "store", topic.name, path }
    if step.drop and world.outside[path] and world.outside[path].exists then
      world:call("observer", "drop_target", { path = path, topic = topic.name })
    end
    return run(world, topic, path, function(justified)
      local done, why = world:finish_command(world:start_reader(arguments, step), justified)
      world.outside[path].exists = world.outside[path].exists or done ~= nil
      if done and step.peer then exchange(world, topic, path) end
      return done, why
    end)
  end,
}

function remote.follow_mirror(worker, request)
  local path = request.path
  worker.mirrors[path] = worker.mirrors[path] or worker.must(require("sediment").mirror {
    source = worker.store(), topic = request.topic, source_id = "following", linger_ms = 0,
    target = path, target_options = { background = false },
  })
  local done, message, code = worker.mirrors[path]:wait(PATIENCE_MS)
  if not done then
    worker.mirrors[path]:close()
    worker.mirrors[path] = nil
  end
  return worker.must(done, message, code)
end

--- A `sediment.mirror` that stays open, so the other steps change its source during its session.
steps.follow_mirror = {
  weight = 4, catches_up = true,
  draw = function(r) return { topic = draw.topic(r), crash = draw.crash(r, 11) } end,
  run = function(world, step, topic)
    local request = { topic = topic.name, path = "following-" .. topic.name }
    return run(world, topic, request.path, function(justified)
      local codes = { invalid_timestamp = justified, exists = justified }
      return world:call(draw.SYSTEM_CLOCK, "follow_mirror", request, codes, step.crash)
    end)
  end,
}

return { steps = steps, remote = remote }
