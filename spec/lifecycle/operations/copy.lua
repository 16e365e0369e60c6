-- `sediment copy` of each topic to a store of its own.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

function remote.grow_copy(worker, request)
  worker.using(request.path, false, function(store)
    local topic = store:topic(request.topic)
    if topic and topic:partitions() < request.partitions then
      worker.must(topic:alter { partitions = request.partitions })
    end
  end)
end

--- May the copy refuse to continue?
local function has_obstacle(world, copy, topic)
  if copy.id ~= topic.id or copy.restores ~= world.restores then return true end
  local lost = model.unread(topic, copy.read)
  return copy.started and (lost.records or lost.deletions)
end

--- The target rejects records that are more than an hour ahead of the system clock.
local function has_future_records(world, copy, topic)
  for _, r in ipairs(copy.any_timestamp and {} or topic.records) do
    if r.timestamp > world:time() + model.HOUR then return true end
  end
end

local function content(r)
  return ("%d %s=%s at %.0f"):format(r.partition, r.key, r.value or "null", r.timestamp)
end

--- The target has the source's records in order. It may also have those that the source has cleaned
--- since, as long as it missed no deletion.
local function compare(topic, log)
  local sources, held, position = {}, {}, {}
  for _, list in ipairs { topic.removed, topic.records } do
    for _, r in ipairs(list) do
      sources[content(r)] = sources[content(r)] or {}
      table.insert(sources[content(r)], r)
    end
  end
  for _, copied in ipairs(log.records) do
    local match
    for _, r in ipairs(sources[content(copied)] or {}) do
      local follows = r.offset > (position[r.partition] or -1)
      if follows and (not match or match.cause and not r.cause) then match = r end
    end
    if match then
      held[match.label], position[match.partition] = true, match.offset
    elseif copied.value then
      fault("the copy has a record that its source lacks: %s", content(copied))
    else -- The copy has added a tombstone for a deletion that it missed.
      for _, r in ipairs(topic.removed) do
        if r.key == copied.key and r.partition == copied.partition then held[r.label] = nil end
      end
    end
  end
  for _, r in ipairs(topic.records) do
    if not held[r.label] then fault("the copy succeeded but lacks %s", r.label) end
  end
  local stale = model.missed_deletion(topic, held)
  if stale then fault("the copy succeeded but missed the deletion of %s", stale.label) end
  if not topic.delete then model.check(topic, "the copy", log.values) end
end

steps.copy = {
  weight = 4,
  draw = function(r) return { topic = draw.topic(r), crash = draw.crash(r, 11) } end,
  run = function(world, step, topic)
    local path = "copy-" .. topic.name
    local copy = world.outside[path] or {
      id = topic.id, restores = world.restores, any_timestamp = topic.any_timestamp, read = {},
    }
    world.outside[path] = copy
    if copy.started then
      local request = { path = path, topic = topic.name, partitions = topic.partitions }
      world:call("observer", "grow_copy", request)
    else
      for _, r in ipairs(topic.removed) do copy.read[r.label] = true end
    end
    local obstacle = has_obstacle(world, copy, topic)
    local justified = obstacle or has_future_records(world, copy, topic)
    local done, why = world:command({ "copy", "store", topic.name, path }, justified, step.crash)
    copy.started = true
    if done then
      compare(topic, world:read_store(path)[topic.name])
      copy.id, copy.restores, copy.read = topic.id, world.restores, model.mark_read(topic, {})
    elseif why == "failed" then
      world:remove(path) -- The operator starts over.
      world.outside[path] = nil
    end
  end,
}

return { steps = steps, remote = remote }
