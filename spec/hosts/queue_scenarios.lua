-- Work queues under a scheduler. Each scenario gets `c`, which has a store, the topic `name`, and
-- the host's `spawn` and `sleep`; `open` returns another handle of the store.
local scenarios = {}

local FOREVER = "1h"

local function equal(expected, found)
  if expected ~= found then error(("%s is not %s"):format(tostring(found), expected), 2) end
end

local function eventually(c, f)
  while not f() do c.sleep(1) end
end

local function open(c, options, store)
  options = options or {}
  options.group, options.lease_ms = "g", options.lease_ms or FOREVER
  return assert((store or c.store):queue(c.name, options))
end

local function shown(task) return task.records[1].value .. "@" .. task.attempt end

local function is_drained(queue)
  local stats = assert(queue:stats())
  return stats.backlog + stats.leased + stats.waiting == 0
end

-- Returns a function that waits for the results of a `take` in another coroutine.
local function start_take(c, queue)
  local results, has_begun
  c.spawn(function()
    has_begun = true
    results = { pcall(queue.take, queue, { timeout_ms = FOREVER }) }
  end)
  eventually(c, function() return has_begun end)
  c.sleep(20)
  return function()
    eventually(c, function() return results end)
    assert(results[1], results[2])
    return results[2], results[4]
  end
end

-- HAProxy can preempt the function anywhere, so it changes shared state in single steps.
function scenarios.queue_work(c)
  local queue, seen, running, reached = open(c, { backoff_ms = 1 }), {}, {}, {}
  assert(queue:work(function(task)
    table.insert(running, true)
    reached[#running] = true
    eventually(c, function() return reached[3] end)
    c.sleep(1)
    table.remove(running)
    if shown(task) == "2@1" then return assert(queue:retry(task)) end
    if shown(task) == "5@1" then error "a failure that the scenario expects" end
    if shown(task) == "7@1" then assert(c.store:transaction(function(tx) tx:ack(task) end)) end
    table.insert(seen, shown(task))
  end, { concurrency = 3 }))
  for i = 1, 8 do assert(c.topic:append(nil, i)) end
  eventually(c, function() return is_drained(queue) end)
  table.sort(seen)
  equal("1@1 2@2 3@1 4@1 5@2 6@1 7@1 8@1", table.concat(seen, " "))
  equal(nil, reached[4])
  assert(queue:close())
end

function scenarios.queue_renewal(c)
  local queue, seen = open(c, { lease_ms = 150 }), {}
  assert(queue:work(function(task)
    local first = task.deadline
    eventually(c, function() return task.deadline > first + 450 end)
    seen[#seen + 1] = shown(task)
  end))
  assert(c.topic:append(nil, "slow"))
  eventually(c, function() return is_drained(queue) end)
  equal("slow@1", table.concat(seen, " "))
  assert(queue:close())
end

function scenarios.queue_close_waits(c)
  local queue, stage = open(c), nil
  assert(queue:work(function()
    stage = "began"
    c.sleep(50)
    stage = "ended"
  end, { shutdown_ms = FOREVER }))
  assert(c.topic:append(nil, "a"))
  eventually(c, function() return stage end)
  assert(queue:close())
  equal("ended", stage)
  queue = open(c)
  assert(is_drained(queue) and queue:close())
end

function scenarios.queue_close_hands_over(c)
  local queue, stage = open(c, { attempts = 1 }), nil
  assert(queue:work(function()
    stage = "held"
    eventually(c, function() return stage == "released" end)
    stage = "ended"
  end, { shutdown_ms = 20 }))
  assert(c.topic:append(nil, "a"))
  eventually(c, function() return stage end)
  assert(queue:close())
  queue = open(c, { attempts = 1 })
  local task = assert(queue:take { timeout_ms = FOREVER })
  equal("a@1", shown(task))
  assert(queue:ack(task))
  stage = "released"
  eventually(c, function() return stage == "ended" end)
  assert(is_drained(queue) and queue:close())
end

function scenarios.queue_close_inside(c)
  local queue, has_closed = open(c), false
  assert(c.topic:append(nil, "a") and c.topic:append(nil, "b"))
  assert(queue:work(function() has_closed = queue:close() end, { shutdown_ms = FOREVER }))
  eventually(c, function() return has_closed end)
  local other = open(c)
  eventually(c, function() return other:stats().leased == 0 end)
  local task = assert(other:take())
  equal("b@1", shown(task))
  assert(other:ack(task) and is_drained(other) and other:close())
end

function scenarios.queue_close_ends_take(c)
  local queue = open(c)
  local first, second = start_take(c, queue), start_take(c, queue)
  assert(queue:close())
  equal("closed", select(2, first()))
  equal("closed", select(2, second()))
end

function scenarios.queue_close_store(c)
  local store, stage = c.open(), nil
  local queue = open(c, nil, store)
  assert(queue:work(function()
    stage = "held"
    eventually(c, function() return stage == "released" end)
    stage = "ended"
  end, { shutdown_ms = 20 }))
  assert(c.topic:append(nil, "a"))
  eventually(c, function() return stage end)
  local idle = assert(store:topic(c.name .. "-idle", {}) and store:queue(c.name .. "-idle", {
    group = "idle",
  }))
  assert(idle:work(error))
  local taken = start_take(c, idle)
  assert(store:close())
  equal("closed", select(2, taken()))
  stage = "released"
  eventually(c, function() return stage == "ended" end)
  assert(queue:close())
  queue = open(c)
  equal("a@1", shown(assert(queue:take { timeout_ms = FOREVER })))
  assert(queue:close())
end

-- Opens a queue on a topic of its own, in another handle of the store.
local function open_apart(c, suffix, options)
  local store = c.open()
  local apart = { store = store, name = c.name .. suffix }
  local topic = assert(store:topic(apart.name, {}))
  return open(apart, options), topic, store
end

-- Its leases end as after two crashes.
local function add_suspect(queue, topic)
  assert(topic:append(nil, "suspect"))
  for _ = 1, 2 do assert(queue:extend(assert(queue:take { timeout_ms = FOREVER }), 0)) end
end

function scenarios.queue_suspects_run_alone(c)
  local running, starts, beside, stores = {}, {}, {}, {}
  local function run(task)
    table.insert(running, true)
    table.insert(starts, true)
    local count, before = #running, #starts
    c.sleep(10 + #starts % 7)
    if task.attempt == 3 then table.insert(beside, count - 1 + #starts - before) end
    table.remove(running)
  end
  local busy, topic, store = open_apart(c, "-busy")
  assert(busy:work(function(task)
    assert(beside[2] or topic:append(nil, "again"))
    run(task)
  end, { concurrency = 3 }))
  for _ = 1, 3 do assert(topic:append(nil, "first")) end
  local queues = {}
  for i = 1, 2 do
    local own
    queues[i], own, stores[i] = open_apart(c, "-" .. i)
    add_suspect(queues[i], own)
  end
  assert(queues[1]:work(run) and queues[2]:work(run))
  eventually(c, function() return beside[2] and is_drained(busy) end)
  equal("0 0", table.concat(beside, " "))
  assert(store:close() and stores[1]:close() and stores[2]:close())
end

function scenarios.queue_continues_after_suspect(c)
  local slow, topic, store = open_apart(c, "-slow")
  local queue, seen, has_begun = open(c, { lease_ms = 100 }), {}, false
  assert(slow:work(function()
    has_begun = true
    eventually(c, function() return seen[2] end)
  end))
  assert(topic:append(nil, "slow"))
  eventually(c, function() return has_begun end)
  add_suspect(queue, c.topic)
  assert(queue:work(function(task) table.insert(seen, shown(task)) end))
  assert(c.topic:append(nil, "next"))
  eventually(c, function() return seen[2] and is_drained(slow) end)
  equal("suspect@3 next@1", table.concat(seen, " "))
  assert(queue:close() and store:close())
end

function scenarios.queue_hands_over_batches(c)
  local queue, began, is_released = open(c), {}, false
  assert(queue:work(function()
    table.insert(began, true)
    eventually(c, function() return is_released end)
  end, { max = 10, concurrency = 2, shutdown_ms = 0 }))
  for i = 1, 2 do
    assert(c.topic:append(nil, i))
    eventually(c, function() return began[i] end)
  end
  assert(queue:close())
  queue = open(c)
  for _ = 1, 2 do equal(1, #assert(queue:take { max = 10, timeout_ms = FOREVER }).records) end
  is_released = true
  eventually(c, function() return is_drained(queue) end)
  assert(queue:close())
end

function scenarios.queue_wake_ups(c)
  local queue = open(c)
  equal(nil, queue:take { timeout_ms = 5 })
  local taken = start_take(c, queue)
  assert(c.topic:append(nil, "now"))
  local task = taken()
  equal("now@1", shown(task))

  taken = start_take(c, queue)
  assert(queue:retry(task, { delay = "50ms" }))
  task = taken()
  equal("now@2", shown(task))
  assert(queue:ack(task))

  taken = start_take(c, queue)
  assert(c.topic:append(nil, "later", { delay = "100ms" }))
  task = taken()
  equal("later@1", shown(task))
  assert(queue:ack(task))

  local all = {}
  for i = 1, 5 do all[i] = start_take(c, queue) end
  for i = 1, 5 do assert(c.topic:append(nil, i)) end
  for i = 1, 5 do assert(queue:ack((all[i]()))) end
  assert(is_drained(queue) and queue:close())
end

-- The other process retries its task when its input ends.
function scenarios.queue_other_process(c)
  local queue = open(c)
  assert(c.topic:append(nil, "a"))
  local program = ([[local store = require("sediment").open(%q)
    local queue = store:queue(%q, { group = "g", lease_ms = "1h" })
    local task = queue:take() io.read() queue:retry(task, { delay = 0 }) store:close()]])
    :format(c.path, c.name)
  local pipe = assert(io.popen(("%s -e '%s'"):format(c.lua, program), "w"))
  eventually(c, function() return queue:stats().leased == 1 end)
  local taken = start_take(c, queue)
  assert(pipe:close())
  equal("a@2", shown(taken()))
  assert(queue:close())
end

return scenarios
