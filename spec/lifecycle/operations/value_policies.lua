-- A policy script that deletes one value, with each of the three forms of "delete".
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local partitioners = require "lifecycle.partitioners"

local steps, remote = {}, {}

-- Some writers store their values as plain text.
local POLICY = [[return { key = function(k)
  if k.tombstone then return end
  local row = k:json()
  local id = type(row) == "table" and row.id or k:value():match "v%%d[%%d.]*"
  if k.key == %q and id == %q then return "delete", %s end
end }]]

function remote.set_value_policy(worker, request)
  local reach = request.reach and ("%q"):format(request.reach) or "nil"
  local text = POLICY:format(request.key or "", request.value or "", reach)
  worker.must(worker.store():policy(request.topic, text))
  worker.must(worker.topic(request.topic):alter { policy_script = request.topic })
end

--- The key's last record in each partition where that record is a value.
local function last_values(topic, key)
  local latest, list = model.latest(topic.records), {}
  for partition = 0, topic.partitions - 1 do
    local r = (latest[partition] or {})[key]
    if r and r.value then list[#list + 1] = r end
  end
  return list
end

local function has_belonged_to(topic, key, partition)
  for _, count in ipairs(topic.counts) do
    if partitioners.partition(topic.partitioner, key, count) == partition then return true end
  end
  return false
end

--- Returns the record to delete, and the values of its key in its other present or former
--- partitions.
local function choose(topic, step)
  local values, siblings = last_values(topic, step.key), {}
  if #values == 0 then return nil end
  local judged = table.remove(values, (step.nth or 0) % #values + 1)
  for _, r in ipairs(values) do
    if r.value == judged.value then return nil end
    local is_sibling = #topic.counts > 1 and has_belonged_to(topic, r.key, r.partition)
    if is_sibling then siblings[#siblings + 1] = r end
  end
  return judged, siblings
end

--- The records that the script may delete, by partition.
local function deletable(judged, siblings, reach)
  local records = { [judged.partition] = judged }
  for _, r in ipairs(reach == "everywhere" and siblings or {}) do
    if r.timestamp <= judged.timestamp then records[r.partition] = r end
  end
  return records
end

--- A plain "delete" may leave older values where a newer one covers them.
local function check_nothing_uncovered(judged, siblings, reach, deleted)
  for _, r in ipairs(siblings) do
    if reach ~= "everywhere" and r.timestamp >= judged.timestamp then return end
  end
  for _, r in ipairs(siblings) do
    if r.timestamp < judged.timestamp and not deleted[r.partition] then
      fault("a policy script deleted %s, but left %s", judged.label, r.label)
    end
  end
end

--- Returns whether the cleanup has reported that it keeps the key.
local function compact_and_check(world, step, topic, judged, siblings)
  local allowed, deleted = deletable(judged, siblings, step.reach), {}
  local may_keep = #siblings > 0 and step.reach ~= "here"
  local is_kept = not world:call(step.process, "compact", topic.name, { policy = may_keep })
  local function append(r)
    local target = allowed[r.partition]
    if r.value or r.key ~= judged.key or not target or deleted[r.partition] then return false end
    deleted[r.partition] = true
    return #topic.counts == 1 or r.timestamp <= target.timestamp
  end
  local now = world:time(step.process)
  world:observe(topic, { append = append, now = now, clean = now })

  if is_kept then
    if next(deleted) then fault("a key is reported as kept, but was deleted: %s", judged.label) end
    world:count("events", "keys kept for a value in another partition")
    return true
  end
  if not deleted[judged.partition] then fault("a policy script did not delete %s", judged.label) end
  if step.reach ~= "here" then check_nothing_uncovered(judged, siblings, step.reach, deleted) end
  for _, r in ipairs(siblings) do
    if deleted[r.partition] then world:count("events", "values deleted in a former partition") end
  end
  return false
end

--- With `moves`, the key is first written before and after partitions are added. A script that
--- reads values and deletes nothing stays in effect.
steps.value_policy = {
  weight = 3,
  draw = function(r)
    return draw.keyed(r, {
      reach = r:pick { "everywhere", "everywhere", "here", false, false } or nil,
      nth = r:int(0, 2), moves = r:chance(0.6) or nil,
    })
  end,
  run = function(world, step, topic)
    if not topic.compact then return "skipped" end
    for _, op in ipairs(step.moves and { "append", "add_partitions", "append" } or {}) do
      world:perform { op = op, topic = topic.name, key = step.key, process = step.process }
    end
    local judged, siblings = choose(topic, step)
    if not judged then return "skipped" end

    topic.has_policy = true
    local request = { topic = topic.name, key = step.key, value = judged.value, reach = step.reach }
    world:call(step.process, "set_value_policy", request)
    local is_kept = compact_and_check(world, step, topic, judged, siblings)
    world:call(step.process, "set_value_policy", { topic = topic.name })
    -- The partition is reported as uncleanable until a compaction succeeds.
    if is_kept then world:perform { op = "compact", topic = topic.name, process = step.process } end
  end,
}

return { steps = steps, remote = remote }
