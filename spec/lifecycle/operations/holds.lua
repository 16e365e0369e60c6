-- A queue whose retention waits for two groups. It has a topic of its own, so the maintenance,
-- crashes, clock steps and restores of all other steps act on it between these.
-- The same holds for a kv whose group runs once, and then misses a deletion.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local GROUPS = { "first", "second" }

local function open(worker)
  return worker.must(worker.store():topic("queue", {
    cleanup_policy = "delete", retention_ms = 0, retention_bytes = -1, retention_groups = GROUPS,
  }))
end

function remote.enqueue(worker, step)
  local topic = open(worker)
  if step.grow then worker.must(topic:alter { partitions = topic:partitions() + 1 }) end
  local p, added = topic:partitions() - 1, {}
  for i = 1, step.count or 1 do
    local offset = worker.must(topic:append(nil, "job", { partition = p, sync = true }))
    added[i] = ("%d@%d"):format(p, offset)
  end
  if step.roll then worker.must(topic:roll(p)) end
  return added
end

function remote.dequeue(worker, step)
  local store, taken = worker.store(), {}
  local consumer = worker.must(store:consumer { group = step.group, topics = { "queue" } })
  repeat
    local record = worker.must(consumer:poll { max = 1 })[1]
    taken[#taken + 1] = record and ("%d@%d"):format(record.partition, record.offset)
  until not record or #taken == step.count
  worker.must(consumer:commit(nil, { sync = true }))
  consumer:close()
  return taken
end

function remote.retain_queue(worker)
  local topic, left = open(worker), {}
  worker.must(topic:retain { now = os.time() * 1000 + 1e12 })
  for offset, _, _, _, _, p in topic:records { partition = "all" } do
    left[("%d@%d"):format(p, offset)] = true
  end
  return left
end

local function check(queue, left)
  local is_drained = true
  for _, group in ipairs(GROUPS) do
    for job in pairs(queue[group]) do
      if not left[job] then fault("retention deleted %s, which %s had not read", job, group) end
      is_drained = false
    end
  end
  if is_drained and next(left) then fault("retention kept %s, which all had read", next(left)) end
end

steps.queue = {
  weight = 4,
  draw = function(r)
    return {
      process = draw.process(r), count = r:int(1, 4), first = r:int(0, 5), second = r:int(0, 5),
      roll = r:chance(0.5) or nil, grow = r:chance(0.15) or nil, crash = draw.crash(r, 4),
    }
  end,
  run = function(world, step)
    world.stored.queue = world.stored.queue or { first = {}, second = {} } -- the unread jobs
    local queue = world.stored.queue
    for _, job in ipairs(world:call(step.process, "enqueue", step)) do
      queue.first[job], queue.second[job] = true, true
    end
    for _, group in ipairs(GROUPS) do
      local request = { group = group, count = step[group] or 0 }
      local taken = request.count > 0 and world:call(step.process, "dequeue", request) or {}
      for _, job in ipairs(taken) do
        if not queue[group][job] then fault("group %s got %s again", group, job) end
        queue[group][job] = nil
      end
    end
    check(queue, world:call(step.process, "retain_queue", nil, nil, step.crash)
      or world:call(step.process, "retain_queue"))
  end,
}

local HOUR = 3600000

-- Returns whether the kv has a tombstone after each of three cleanups.
function remote.lapse(worker)
  local store, must = worker.store(), worker.must
  local kv = must(store:kv "lapsed")
  local topic, now = must(store:topic "lapsed"), require("sediment.core").now(store)
  local function has_tombstone_after(ms)
    must(topic:roll())
    for _, time in ipairs { now, now + ms } do must(topic:compact { now = time, force = true }) end
    for _, _, value in topic:records() do
      if not value then return true end
    end
    return false
  end
  local function delete() must(kv:put("k", "v") and kv:delete "k") end

  local consumer = must(store:consumer { group = "once", topics = { "lapsed" } })
  must(consumer:commit { lapsed = { [0] = must(topic:latest()) } })
  consumer:close()
  delete()
  local result = { unread = has_tombstone_after(2 * HOUR) }
  result.overdue = has_tombstone_after(8 * 24 * HOUR)
  delete()
  result.later = has_tombstone_after(2 * HOUR)
  must(kv:close())
  return result
end

steps.lapse = {
  weight = 1,
  draw = function(r) return { process = draw.process(r) } end,
  run = function(world, step)
    local kept = world:call(step.process, "lapse")
    if not kept.unread then fault "a kv removed a tombstone that a group had not read" end
    if kept.overdue then fault "a kv kept an unread tombstone for more than eight days" end
    if kept.later then fault "a kv kept a tombstone for a group that had missed one" end
  end,
}

-- Overwrites one key of a table that has a queue. Returns the values that the queue has missed
-- after a compaction.
function remote.overwrite_held(worker, step)
  local store, must = worker.store(), worker.must
  local kv, topic = must(store:kv "mailbox"), must(store:topic "mailbox")
  local queue, missed = must(store:queue("mailbox", { group = "postman" })), {}
  for i = 1, step.count do
    must(kv:put("k", "v" .. i))
    missed["v" .. i] = true
  end
  must(topic:roll() and topic:compact { force = true })
  local function deliver(task)
    for _, record in ipairs(task.records) do missed[record.value] = nil end
  end
  must(queue:work(deliver, { timeout_ms = 0 }))
  must(queue:close() and kv:close())
  return missed
end

steps.overwrite_held = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), count = r:int(2, 5) } end,
  run = function(world, step)
    local missed = next(world:call(step.process, "overwrite_held", step))
    if missed then fault("compaction removed the task %s of a queue", missed) end
  end,
}

return { steps = steps, remote = remote }
