-- `sediment copy` of each topic to a store of its own.
local configs = require "lifecycle.operations.configs"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps = {}

--- May the copy refuse to continue?
local function has_obstacle(world, copy, topic)
  if copy.id ~= topic.id or copy.restores ~= world.restores then return true end
  -- A first run that is killed early leaves an empty target, which might be the user's own.
  if copy.partitions < topic.partitions and not copy.has_finished then return true end
  return copy.started and model.unread(topic, copy.read).records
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

--- For a tombstone that the copy wrote itself: the source's last removed record of that key.
local function repaired(topic, tombstone)
  local last
  for _, r in ipairs(tombstone.value and {} or topic.removed) do
    local is_same_key = r.key == tombstone.key and r.partition == tombstone.partition
    if is_same_key and (not last or last.offset < r.offset) then last = r end
  end
  return last
end

--- Returns the labels of the source's records that the target has, which must be in their order.
--- After a restore it may keep records of the abandoned history, if they hold no current value.
local function match_records(topic, log, is_restored)
  local sources, held, position, latest = {}, {}, {}, model.latest(log.records)
  for _, list in ipairs { topic.removed, topic.records } do
    for _, r in ipairs(list) do
      sources[content(r)] = sources[content(r)] or {}
      table.insert(sources[content(r)], r)
    end
  end
  for i = #log.records, 1, -1 do -- Of two equal tombstones, cleanup removes the earlier first.
    local copied, match = log.records[i], nil
    for _, r in ipairs(sources[content(copied)] or {}) do
      local precedes = r.offset < (position[r.partition] or math.huge)
      if precedes and (not match or match.offset < r.offset) then match = r end
    end
    if match then position[match.partition], copied.source = match.offset, match end
    match = match or repaired(topic, copied)
    local is_current = copied.value and latest[copied.partition][copied.key] == copied
    if match then
      held[match.label] = true
    elseif is_current or not is_restored then
      fault("the copy has a record that its source lacks: %s", content(copied))
    end
  end
  return held
end

--- The source's values. A tombstone that has expired there uncovers an older value in another
--- partition, which stays hidden in the copy until the tombstone expires there too. A put
--- after a clock step back can be such a value.
local function values_of(topic, log)
  local values = model.values(topic)
  for key, r in pairs(model.winners(log.records)) do
    local has_expired = not r.value and r.source and (r.source.cause or r.source.revoked)
    local is_unknown_to_put = has_expired and r.source.was_gone_at_promise
    if has_expired and not topic.promised[key] or is_unknown_to_put then values[key] = nil end
  end
  return values
end

--- The target has the source's records. It may also have those that the source has cleaned since,
--- as long as it missed no deletion.
local function compare(copy, topic, log)
  local held, copied = match_records(topic, log, copy.is_restored), model.latest(log.records)
  local latest = model.latest(topic.records)
  for _, r in ipairs(topic.records) do
    -- A restore brings back replaced records that were gone when the copy passed them.
    local is_spent = copy.read[r.label] and latest[r.partition][r.key] ~= r
    if not held[r.label] and not is_spent then fault("the copy succeeded but lacks %s", r.label) end
  end
  for p, partition in pairs(latest) do
    for key, r in pairs(partition) do
      if copied[p][key].value ~= r.value then fault("the copy has replaced %s", r.label) end
    end
  end
  local stale = model.missed_deletion(topic, held)
  if stale then fault("the copy succeeded but missed the deletion of %s", stale.label) end
  if not topic.delete then model.check(topic, "the copy", log.values, values_of(topic, log)) end
end

steps.copy = {
  weight = 4,
  draw = function(r) return draw.reader(r, {}) end,
  run = function(world, step, topic)
    local path = "copy-" .. topic.name
    local copy = world.outside[path] or {
      id = topic.id, restores = world.restores, any_timestamp = topic.any_timestamp,
      partitions = topic.partitions, read = {},
    }
    world.outside[path] = copy
    configs.prepare_target(world, topic, path)
    for _, r in ipairs(copy.started and {} or topic.removed) do copy.read[r.label] = true end
    local obstacle = has_obstacle(world, copy, topic)
    local justified = obstacle or has_future_records(world, copy, topic)
    local process = world:start_reader({ "copy", "store", topic.name, path }, step)
    local done, why = world:finish_command(process, justified)
    copy.started = true
    if done then
      copy.is_restored = copy.is_restored or copy.restores ~= world.restores
      compare(copy, topic, world:read_store(path)[topic.name])
      copy.id, copy.restores, copy.has_finished = topic.id, world.restores, true
      model.mark_read(topic, copy.read)
    elseif why == "failed" then
      world:remove(path) -- The operator starts over.
      world.outside[path] = nil
    end
  end,
}

return { steps = steps }
