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

function scenarios.queue_wake_ups(c)
  local queue = open(c)
  equal(nil, queue:take { timeout_ms = 5 })
  local taken = start_take(c, queue)
  assert(c.topic:append(nil, "now"))
  local task = taken()
  equal("now@1", shown(task))

  taken = start_take(c, queue)
  assert(queue:retry(task, { delay = 50 }))
  task = taken()
  equal("now@2", shown(task))
  assert(queue:ack(task))

  taken = start_take(c, queue)
  assert(c.topic:append(nil, "later", { delay = 100 }))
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
