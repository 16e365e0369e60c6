-- A work queue. It has topics of its own, so the maintenance, kills, clock steps and restores of
-- all other steps act on it between these. A record ends as a write of tx:ack or a dead letter.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local TOPIC, DONE, DEAD, GROUP = "tasks", "tasks_done", "tasks.workers.dead", "workers"
local OPTIONS = { group = GROUP, lease_ms = "30m", backoff_ms = "10m", attempts = 3 }
-- A drain is later than any lease or delay, on each clock.
local LATER_MS = 3 * model.HOUR

local function open(worker, store, config)
  local topic = worker.must(store:topic(TOPIC, config))
  worker.must(store:topic(DONE, { cleanup_policy = "delete", retention_ms = -1 }))
  return worker.must(store:queue(TOPIC, OPTIONS)), topic
end

-- The queue stays open between steps, so its reader and its table are usually behind.
local function queue_of(worker, config)
  local store = worker.store()
  if worker.queue_store ~= store then
    worker.queue, worker.queue_store, worker.tasks = open(worker, store, config), store, {}
  end
  return worker.queue, store
end

local function ack(store, task)
  local done = store:topic(DONE)
  return store:transaction(function(tx)
    for _, record in ipairs(task.records) do tx:append(done, record.key, record.value) end
    tx:ack(task)
  end)
end

function remote.add_tasks(worker, step)
  local config = {
    cleanup_policy = step.compact and "compact" or "delete", retention_ms = 0, retention_bytes = -1,
  }
  if step.recreate then
    worker.must(worker.store():delete_topic(TOPIC))
    worker.must(worker.store():topic(TOPIC, config))
  end
  local queue = queue_of(worker, not worker.store():topic(TOPIC) and config or nil)
  local topic = worker.topic(TOPIC)
  -- Opening a queue makes retention wait for its group, also in a recreated topic.
  worker.must(worker.must(worker.store():queue(TOPIC, OPTIONS)):close() and queue:stats())
  if step.grow then worker.must(topic:alter { partitions = topic:partitions() + 1 }) end
  for _, key in ipairs(step.keys) do
    worker.must(topic:append(key, key, { delay = step.delay and "1h", ttl = step.ttl and "2h" }))
  end
  if step.roll then worker.must(topic:roll "all") end
end

local function values_of(task, into)
  for _, record in ipairs(task and task.records or {}) do
    into[#into + 1] = record.value or "-" .. record.key
  end
end

--- Takes tasks, and then finishes the oldest that the process holds. Returns the offered values.
function remote.work_on_tasks(worker, step)
  local queue, store = queue_of(worker)
  local offered = {}
  for _ = 1, step.takes or 1 do
    local task, message, code = queue:take { max = step.max }
    worker.must(not message, message, code)
    worker.tasks[#worker.tasks + 1] = task
    values_of(task, offered)
  end
  for _ = 1, math.min(step.finishes or 0, #worker.tasks) do
    local task = table.remove(worker.tasks, 1)
    local done, message, code
    if step.how then
      done, message, code = queue[step.how](queue, task)
    else
      done, message, code = ack(store, task)
    end
    worker.must(done or code == "fenced", message, code)
  end
  return offered
end

--- Runs `work` with a function that ignores the failure of its transaction. No task may end as
--- done, so each is offered again or becomes a dead letter.
function remote.fail_tasks(worker)
  local queue, store = queue_of(worker)
  local missing, offered = worker.must(store:kv "tasks_missing"), {}
  worker.must(queue:work(function(task)
    values_of(task, offered)
    store:transaction(function(tx)
      tx:incr(missing, "key")
      tx:ack(task)
    end)
  end, { timeout_ms = 0 }))
  worker.must(missing:close())
  return offered
end

function remote.drain_tasks(worker, time)
  local store = worker.must(require("sediment").open("store", {
    background = false, clock = function() return time end,
  }))
  local queue, offered = open(worker, store), {}
  repeat
    local task, message, code = queue:take { max = 3 }
    worker.must(not message, message, code)
    values_of(task, offered)
    if task then worker.must(ack(store, task)) end
  until not task
  local stats = worker.must(queue:stats())
  worker.must(queue:close())
  worker.must(store:close())
  return { offered = offered, left = stats.backlog + stats.pending + stats.delayed,
    lost = stats.lost }
end

--- Cancels the last dead letter by its offset. Returns how many the statistics count, and how many
--- a scan finds.
function remote.cancel_letter(worker)
  local queue, found = queue_of(worker), 0
  local letter = table.remove(worker.must(queue:tasks { state = "dead" }))
  if letter then
    local which = { offset = letter.offset, state = "dead" }
    if worker.topic(TOPIC):partitions() > 1 then
      assert(select(3, queue:cancel(which)) == "unknown_partition", "an offset alone was accepted")
    end
    which.partition = letter.partition
    assert(worker.must(queue:cancel(which)).dead > 0, "a listed letter was not cancelled")
  end
  local counted = worker.must(queue:stats()).dead_letters
  require("sediment.queue.dead_letters.redelivery").each(queue.state, function()
    found = found + 1
  end)
  return { counted = counted, found = found }
end

function remote.erase_task(worker, key)
  local topic = worker.topic(TOPIC)
  return topic:config()["cleanup.policy"] == "compact" and worker.must(topic:erase(key)) and "yes"
end

--- The model has `records` by value, each with these flags:
---   optional  something may have removed it, or its ttl may pass
---   gone      it must never be offered again
---   erased    its tombstone may be offered
---   ended     it is in the output or a dead letter
--- `may_lose` is set once the queue has a reason to report lost records.
local function queue_model(world)
  world.stored.tasks = world.stored.tasks or { records = {} }
  return world.stored.tasks
end

-- Only `erase` deletes a key here, so any other tombstone is an expiry.
local function check_offer(tasks, value)
  local deleted = value:match "^%-(.*)"
  local record = tasks.records[deleted or value]
  if not record then fault("the queue offered the unknown record %s", value) end
  if deleted and not record.erased then fault("the queue offered the expiry of %s", deleted) end
  if deleted then return end
  if record.ended or record.gone then fault("the queue offered %s after its end", value) end
end

local function check(world, tasks, offered)
  for _, value in ipairs(offered or {}) do check_offer(tasks, value) end
  local logs, seen = world:read_store "store", {}
  for _, name in ipairs { DONE, DEAD } do
    for _, r in ipairs(logs[name] and logs[name].records or {}) do
      if r.value and seen[r.key] then fault("the queue ended %s twice", r.key) end
      if r.value then seen[r.key] = true end
    end
  end
  for value, record in pairs(tasks.records) do
    if record.ended and not seen[value] then fault("the end of %s is lost", value) end
    record.ended = seen[value]
  end
end

local function add(world, tasks, step)
  local request = model.copy(step)
  request.keys, request.recreate = {}, step.recreate and tasks.exists
  for _, record in pairs(request.recreate and tasks.records or {}) do record.optional = true end
  for i = 1, step.count or 1 do
    request.keys[i] = world:new_value()
    tasks.records[request.keys[i]], tasks.last = { optional = step.ttl }, request.keys[i]
  end
  tasks.exists, tasks.may_lose = true, tasks.may_lose or step.ttl
  world:call(step.process, "add_tasks", request)
end

local function cancel_letter(world, step)
  local letters = world:call(step.process, "cancel_letter")
  if letters.counted == letters.found then return end
  fault("the queue counts %d of %d dead letters", letters.counted, letters.found)
end

local function drain(world, tasks)
  local result = world:call(1, "drain_tasks", tasks.latest + LATER_MS)
  check(world, tasks, result.offered)
  for value, record in pairs(tasks.records) do
    if not (record.ended or record.optional) then fault("the queue lost %s", value) end
  end
  if result.left > 0 then fault("a drained queue has %s unfinished records", result.left) end
  if result.lost > 0 and not tasks.may_lose then fault("the queue reports a loss for no reason") end
end

steps.tasks = {
  weight = 6, catches_up = true, creates = true,
  draw = function(r)
    local function flag(chance) return r:chance(chance) or nil end
    return {
      process = draw.process(r), count = r:int(1, 4), takes = r:int(0, 3), max = r:int(1, 3),
      finishes = r:int(0, 3), how = r:pick { "retry", "retry", "reject", false, false } or nil,
      delay = flag(0.2), ttl = r:sometimes("ttl", 0.15), compact = flag(0.4), roll = flag(0.4),
      grow = flag(0.1), recreate = flag(0.05), drain = flag(0.2), crash = draw.crash(r, 11),
      fail = flag(0.2), cancel = flag(0.3),
    }
  end,
  run = function(world, step)
    local tasks = queue_model(world)
    tasks.latest = math.max(tasks.latest or 0, world.latest, world:time())
    add(world, tasks, step)
    check(world, tasks, (world:call(step.process, "work_on_tasks", step, nil, step.crash)))
    if step.fail then check(world, tasks, world:call(step.process, "fail_tasks")) end
    if step.cancel then cancel_letter(world, step) end
    if step.drain then drain(world, tasks) end
  end,
}

steps.erase_task = {
  weight = 1, creates = true,
  draw = function(r) return { process = draw.process(r) } end,
  run = function(world, step)
    local tasks = world.stored.tasks
    if not tasks or world:call(step.process, "erase_task", tasks.last) ~= "yes" then
      return "skipped"
    end
    local record = tasks.records[tasks.last]
    record.optional, record.gone, record.erased, tasks.may_lose = true, true, true, true
  end,
}

--- A seek to the end discards all unfinished records.
steps.skip_tasks = {
  weight = 1, creates = true,
  draw = function() return {} end,
  run = function(world)
    local tasks = world.stored.tasks
    if not tasks then return "skipped" end
    world:perform { op = "close", all = true }
    world:command { "groups", GROUP, "--seek", "latest", "-t", TOPIC, "--store", "store" }
    for _, record in pairs(tasks.records) do record.optional, record.gone = true, true end
    drain(world, tasks)
  end,
}

return { steps = steps, remote = remote }
