-- One random history of a work queue, for lua_history.c. After a crash at any call, draining the
-- queue must end each durable record exactly once: as a write of tx:ack, or as a dead letter.
local layout = require "sediment.queue.state.layout"
local sediment = require "sediment"

local sim, seed, verbose = ...
local STEPS, PARTITIONS, LEASE_MS, DAY = 60, 2, 1000, 86400000
-- The queue's own methods make few calls.
local CALLS_PER_FAILURE = { take = 3, ack = 3, tx_ack = 5, retry = 3, reject = 5 }
local random, injects = math.random, seed % 3 == 0
math.randomseed(seed)
require("sediment.scheduler").blocking.host.log = verbose and print or function() end

local now = 1700000000000
local counts = { kills = 0, power_failures = 0, failed_calls = 0, failed_takes = 0 }

-- By value. `appended` and `acked` are "maybe", "yes" or "durable". A plain ack leaves no trace.
local records = {}
local disk, store, queue, tasks, has_failed, has_lost_power
local calls_per_failure = 0

local function open_store(on)
  sim.use(on)
  return sediment.open("/sim/store", {
    background = false, clock = function() return now end,
    options = { log_cleaner_dedupe_buffer_size = 1 << 20 },
  })
end

local function open_queue(of, on_corrupt)
  return of:queue("t", {
    group = "g", lease_ms = LEASE_MS, attempts = 3, backoff_ms = 50, max_pending = 6,
    on_corrupt = on_corrupt,
  })
end

-- Handles refer to their disk until they are collected.
local function free(old)
  collectgarbage()
  collectgarbage()
  sim.free(old)
end

local function ack_with_write(of, task, sync)
  local done = assert(of:topic "done")
  return of:transaction(function(tx)
    for _, record in ipairs(task.records) do tx:append(done, record.key, "") end
    tx:ack(task)
  end, { sync = sync })
end

-- ---- the oracle ----

local function check_commits(copy)
  local group, state = copy:group "g", copy:table "t.g.state"
  for p, commit in pairs(group and group.offsets.t or {}) do
    local text = state and state:get(layout.cursor_key(p))
    local cursor = text and layout.decode_cursor(text).offset or 0
    assert(commit.offset <= cursor, "the group's commit is beyond the cursor")
  end
  if state then state:close() end
end

-- Returns how often each record has ended, and the queue's statistics.
local function drain(copy)
  local topic, ends = assert(copy:topic "t"), {}
  check_commits(copy)
  assert(topic:roll "all" and topic:retain())
  -- A disk that reorders writes can tear a plain batch that was not durable.
  local own = assert(open_queue(copy, "skip"))
  assert(own:resume())
  -- A cursor that is ahead of the recovered log would skip these.
  for p = 0, PARTITIONS - 1 do assert(topic:append("new" .. p, "", { partition = p })) end
  while true do
    local task, message = own:take { max = 50 }
    if not task then assert(not message, message) break end
    assert(ack_with_write(copy, task))
  end
  for _, name in ipairs { "done", "t.g.dead" } do
    for _, key in assert(copy:topic(name)):records() do ends[key] = (ends[key] or 0) + 1 end
  end
  for p = 0, PARTITIONS - 1 do
    assert(ends["new" .. p] == 1, "a record that was appended after the crash is skipped")
    ends["new" .. p] = nil
  end
  return ends, assert(own:stats())
end

local function check_crash(crashed, lost_power)
  local before, keeps_all = now, not lost_power and not has_failed
  now = now + DAY
  local copy = assert(open_store(crashed))
  local ends, stats = drain(copy)
  assert(copy:close())
  now = before
  local function holds(fact) return fact == "durable" or fact == "yes" and keeps_all end
  for key, count in pairs(ends) do
    assert(records[key], key .. " was never appended")
    assert(count == 1, key .. " has ended twice")
    assert(not holds(records[key].acked), key .. " has ended again after its ack")
  end
  for key, record in pairs(records) do
    assert(ends[key] or record.acked or not holds(record.appended), key .. " is lost")
  end
  assert(stats.backlog + stats.pending + stats.delayed == 0, "the queue is not empty")
  assert(stats.resets == 0, "the queue reports a reset")
  -- `lost` counts offsets, also those that the log skips after a power failure.
  assert(stats.lost == 0 or lost_power or has_lost_power, "the queue reports a loss")
end

local check = check_crash

-- Makes one call with crashes and failures, and returns its results. Record them only afterwards.
local function watched(f, ...)
  sim.watch(disk, injects and queue and calls_per_failure or 0)
  local done, message, code = f(...)
  local failures = sim.unwatch(disk)
  has_failed, counts.failed_calls = has_failed or failures > 0, counts.failed_calls + failures
  assert(done or not message or code == "fenced" or has_failed, message)
  for crashed, lost_power in sim.next_crash do
    local kind = lost_power and "power_failures" or "kills"
    local ok, failure = xpcall(check, debug.traceback, crashed, lost_power)
    if not ok then error(("among the %s: %s"):format(kind, failure), 0) end
    counts[kind] = counts[kind] + 1
    free(crashed)
  end
  return done, message, code
end

-- ---- the history ----

local function change_facts(from, to)
  for _, record in pairs(records) do
    if record.appended == from then record.appended = to end
    if record.acked == from then record.acked = to end
  end
end

local steps, serial = {}, 0

function steps.append()
  serial = serial + 1
  local topic, key, record = assert(store:topic "t"), "r" .. serial, { appended = "maybe" }
  local options = { partition = random(PARTITIONS) - 1, sync = random(2) == 1 }
  options.delay = random(4) == 1 and random(2 * LEASE_MS) .. "ms" or nil
  records[key] = record
  if watched(topic.append, topic, key, ("v"):rep(random(4) == 1 and 900 or 9), options) then
    record.appended = options.sync and "durable" or "yes"
  end
end

local function leases_after_kill()
  local killed = sim.after_kill(disk)
  local copy = assert(open_store(killed))
  local leased = assert(assert(open_queue(copy)):stats()).leased
  assert(copy:close())
  return killed, leased
end

local function count_leases()
  local killed, leased = leases_after_kill()
  free(killed)
  return leased
end

function steps.take()
  local before = injects and count_leases()
  local task, message = watched(queue.take, queue, { max = random(2) == 1 and 1 or random(4) })
  tasks[#tasks + 1] = task
  if not message then return end
  counts.failed_takes = counts.failed_takes + 1
  assert(count_leases() == before, "a failed take has leased records: " .. message)
end

local function finish(f, ...)
  local task = tasks[1] and table.remove(tasks, random(#tasks))
  if task then f(task, ...) end
end

function steps.ack()
  finish(function(task)
    local before = {}
    for _, r in ipairs(task.records) do
      before[r.key] = records[r.key].acked
      records[r.key].acked = before[r.key] or "maybe"
    end
    local done, _, code = watched(queue.ack, queue, task)
    for _, r in ipairs((done or code == "fenced") and task.records or {}) do
      records[r.key].acked = done and "yes" or before[r.key]
    end
  end)
end

function steps.tx_ack()
  finish(function(task) watched(ack_with_write, store, task, random(3) == 1) end)
end

function steps.retry() finish(function(task) watched(queue.retry, queue, task) end) end

function steps.reject() finish(function(task) watched(queue.reject, queue, task) end) end

-- A cancelled record ends without a trace, as after a plain ack. The call is durable.
function steps.cancel()
  local listed = queue:tasks { state = random(2) == 1 and "ready" or "waiting" } or {}
  local task = listed[1] and listed[random(#listed)]
  if not task then return end
  local record, which = records[task.key], { key = task.key }
  record.acked = record.acked or "maybe"
  if watched(queue.cancel, queue, which) and not has_failed then record.acked = "durable" end
end

function steps.run()
  watched(queue.run, queue, { state = random(2) == 1 and "delayed" or "waiting" })
end

function steps.pause() watched(random(4) == 1 and queue.pause or queue.resume, queue) end

function steps.expire() now = now + LEASE_MS end

function steps.compact()
  local topic = assert(store:topic "t.g.state")
  if watched(topic.roll, topic) then watched(topic.compact, topic, { force = true }) end
end

function steps.retain()
  local topic = assert(store:topic "t")
  if watched(topic.roll, topic, "all") then watched(topic.retain, topic) end
end

local function start()
  store, tasks = assert(watched(open_store, disk)), {}
  queue = assert(watched(open_queue, store))
end

-- The history continues from whatever has survived.
function steps.restart()
  local how, old = random(3), disk
  if how == 1 and watched(queue.close, queue) and watched(store.close, store) then
    change_facts("yes", has_failed and "yes" or "durable")
  end
  has_lost_power = has_lost_power or how == 2
  if how == 2 or has_failed then change_facts("yes", "maybe") end
  disk = how == 2 and sim.after_power_failure(old) or sim.after_kill(old)
  store:close()
  store, queue, tasks, has_failed = nil, nil, nil, false
  free(old)
  start()
end

local function create()
  disk = sim.new()
  store = assert(open_store(disk))
  assert(store:topic("t", { partitions = PARTITIONS, retention_ms = 0, file_delete_delay_ms = 0 }))
  assert(store:topic("done", { retention_ms = -1 }) and store:close())
end

local urn = {}
for name, weight in ("append 12 take 14 ack 2 tx_ack 4 retry 3 reject 1 expire 3 compact 1 "
  .. "retain 2 restart 1 cancel 1 run 1 pause 1"):gmatch "(%S+) (%d+)" do
  for _ = 1, tonumber(weight) do urn[#urn + 1] = name end
end

create()
start()
for _ = 1, STEPS do
  local name = has_failed and random(4) == 1 and "restart" or urn[random(#urn)]
  if verbose then print(name) end
  now, calls_per_failure = now + random(40), CALLS_PER_FAILURE[name] or 25
  steps[name]()
end
store:close()
store, queue, tasks = nil, nil, nil
free(disk)

-- ---- the option latest ----

-- If a power failure loses a move or a deletion, the durable record that it superseded must run.
function check(crashed)
  now = now + DAY
  local copy = assert(open_store(crashed))
  local own, kv = assert(open_queue(copy, "skip")), assert(copy:kv "t")
  local task = assert(own:resume()) and own:take()
  assert((task and task.records[1].value) == kv:get "k", "the table's value is not the task")
  assert(copy:close())
  now = now - DAY
end

disk = sim.new()
store = assert(open_store(disk))
do
  local kv, own = assert(store:kv "t"), assert(store:queue("t", { group = "g", latest = true }))
  assert(kv:put("k", "durable", { delay = "1s", sync = true }) and not own:take() and own:resume())
  assert(seed % 2 == 0 and kv:delete "k" or kv:put("k", "moved", { delay = "2s" }))
  watched(own.take, own)
  watched(own.pause, own)
end
store:close()
store = nil
free(disk)
print(("seed %d: %d power failures, %d kills, %d failed calls, %d failed takes"):format(seed,
  counts.power_failures, counts.kills, counts.failed_calls, counts.failed_takes))
return counts.power_failures + counts.kills
