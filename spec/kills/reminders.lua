-- Kills the workers of a queue with `latest`, and an operator who moves, runs and cancels its tasks
-- and pauses it. Some tasks hang, and some outlast their lease. Each key's results must be in order
-- and written once, its last value must have one, and a cancelled value none.
--     lua spec/kills/reminders.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local sediment = require "sediment"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

local WORKERS, PATIENCE_MS = 2, 120000

local OPEN = [[
package.path = "spec/?.lua;" .. package.path
math.randomseed(tonumber(arg[2]))
local core = require "sediment.core"
local function open(scheduler)
  local store = assert(require("sediment").open(arg[1], { scheduler = scheduler }))
  local queue = assert(store:queue("t", {
    group = "g", lease_ms = 150, attempts = math.huge, backoff_ms = 0,
  }))
  print "started"
  io.flush()
  return store, queue
end
]]

-- It is the only writer, and a value is greater than all earlier ones.
local OPERATOR = OPEN .. [[
local store, queue = open()
local kv, journal = assert(store:kv "t"), assert(io.open(arg[3], "a"))
journal:setvbuf "line"
for serial = arg[4] * 1000000, math.huge do
  local key, choice = "k" .. math.random(20), math.random(20)
  local value = kv:get(key)
  if choice <= 12 then
    local delay = { time = os.time() * 1000 + math.random(1200) }
    assert(kv:put(key, ("%d"):format(serial), { delay = choice <= 6 and delay }))
  elseif choice == 13 then
    assert(kv:delete(key))
  elseif choice <= 15 and value then
    journal:write("cancelling " .. value .. "\n")
    local counts = assert(queue:cancel { key = key })
    if counts.ready + counts.delayed + counts.waiting > 0 then
      journal:write("cancelled " .. value .. "\n")
    end
  elseif choice <= 17 then
    assert(queue:run { key = key })
  elseif choice == 18 then
    assert(queue:pause())
    assert(queue:take() == nil and queue:resume())
  else
    assert(queue:tasks() and queue:resume()) -- A predecessor may have been killed in a pause.
  end
  core.sleep_ms(1)
end]]

local WORKER = OPEN .. [[
local scheduler, turn = require "lifecycle.loop"()
local store, queue = open(scheduler)
local done = assert(store:topic "done")
assert(queue:work(function(task)
  local record, choice = task.records[1], math.random(40)
  if choice == 1 then core.sleep_ms(200) end
  for _ = 1, choice == 2 and 100 or 1 do scheduler.wait(-1, 1) end
  return store:transaction(function(tx)
    tx:append(done, record.key, record.value)
    tx:ack(task)
  end)
end, { concurrency = 3, time_limit_ms = 50 }))
while true do turn() end]]

local path = support.path()
local store = assert(sediment.open(path, { background = false }))
local kv, done = assert(store:kv "t"), assert(store:topic("done", {}))
local queue = assert(store:queue("t", { group = "g", latest = true }))
local processes, started, kills = {}, 0, 0

local function start(i)
  started = started + 1
  local script, file = i > WORKERS and OPERATOR or WORKER, path .. "-" .. i
  local pipe, pid = support.launch(file .. ".lua", script, path, math.random(1e9), file, started)
  processes[i] = { pipe = pipe, pid = pid }
  local line = pipe:read "*l"
  assert(line == "started", line)
end

local function kill(i)
  local process = processes[i]
  processes[i], kills = nil, kills + 1
  os.execute(("kill -KILL %d 2> /dev/null"):format(process.pid))
  local output = process.pipe:read "*a"
  process.pipe:close()
  assert(output:find "status 137", output)
end

local function compact(name)
  local topic = assert(store:topic(name))
  assert(topic:roll())
  local _, message, code = topic:compact { force = true }
  assert(not message or code == "busy", message)
end

local function run()
  for i = 1, WORKERS + 1 do start(i) end
  for round = 1, wanted do
    core.sleep_ms(math.random(40))
    local i = math.random(WORKERS + 1)
    kill(i)
    start(i)
    if round % 10 == 0 then compact(round % 20 == 0 and "t" or "t.g.state") end
  end
  kill(WORKERS + 1)
  assert(queue:resume())
  local deadline = core.monotonic_ms() + PATIENCE_MS
  while assert(queue:tasks())[1] do
    assert(core.monotonic_ms() < deadline, "the queue does not drain")
    core.sleep_ms(20)
  end
end

local ok, failure = xpcall(run, debug.traceback)
for i in pairs(processes) do
  local was_killed, output = pcall(kill, i)
  if not was_killed then ok, failure = false, output end
end
assert(ok, failure)

local last, ended, cancelled, total = {}, {}, {}, 0
for _, key, value in done:records() do
  assert(tonumber(value) > (last[key] or 0), value .. " has ended twice, or after a later value")
  last[key], ended[value], total = tonumber(value), true, total + 1
end
for line in io.lines(path .. "-" .. WORKERS + 1) do
  local verb, value = line:match "(%a+) (%d+)"
  assert(verb ~= "cancelled" or not ended[value], value .. " has ended although it was cancelled")
  cancelled[value] = true
end
for _, value in kv:pairs() do assert(ended[value] or cancelled[value], value .. " is lost") end
assert(queue:stats().lost == 0 and queue:close() and store:close())
support.cleanup()
print(("%d results"):format(total))
print(("reminders: %d passed, 0 failed"):format(kills))
