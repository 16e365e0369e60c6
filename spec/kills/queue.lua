-- Kills and suspends the workers and the producer of a queue, beside compaction and retention. Each
-- record must end exactly once, and one that crashes its worker must take no others with it.
--     lua spec/kills/queue.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

local WORKERS, PATIENCE_MS = 3, 120000

-- A record's key is unique, and its value says what the worker does with it.
local PRODUCER = [[
math.randomseed(tonumber(arg[2]))
local store = assert(require("sediment").open(arg[1], { options = { linger_ms = 20 } }))
local topic, acknowledged = assert(store:topic "t"), assert(io.open(arg[3], "w"))
acknowledged:setvbuf "line"
print "started"
io.flush()
for serial = 1, 2000 do
  local key, choice = arg[4] .. "." .. serial, math.random(100)
  local value = choice == 1 and "failing" or choice <= 10 and "flaky" or "good"
  local delay = math.random(10) == 1 and math.random(300) .. "ms" or nil
  assert(topic:append(key, value, { delay = delay }))
  acknowledged:write(key .. " " .. value .. "\n")
  if serial % 2 == 0 then require("sediment.core").sleep_ms(1) end
end
while true do require("sediment.core").sleep_ms(100) end]]

local WORKER = [[
math.randomseed(tonumber(arg[2]))
local core = require "sediment.core"
local store = assert(require("sediment").open(arg[1], { options = { linger_ms = 20 } }))
local queue = assert(store:queue("t", {
  group = "g", lease_ms = 200, attempts = 4, backoff_ms = 5,
}))
local done, journal = assert(store:topic "done"), assert(io.open(arg[3], "w"))
journal:setvbuf "line"
local function handle(task)
  local has = {}
  for _, record in ipairs(task.records) do has[record.value] = true end
  assert(task.attempt < 4 or #task.records == 1, "the last attempt has several records")
  if has.crashing then
    journal:write "crashing\n"
    os.execute "kill -KILL $PPID"
  end
  if has.failing or has.flaky and task.attempt == 1 then return queue:retry(task) end
  return store:transaction(function(tx)
    for _, record in ipairs(task.records) do tx:append(done, record.key, record.value) end
    tx:ack(task)
  end)
end
print "started"
io.flush()
while true do
  local task, message = queue:take { max = math.random(3) == 1 and 1 or 8, timeout_ms = 50 }
  assert(not message, message)
  if task then
    local finished, why, code = handle(task)
    assert(finished or code == "fenced", why)
  end
  if math.random(200) == 1 then store:maintain() end
  if math.random(8) == 1 then core.sleep_ms(1) end
end]]

local path = support.path()
local store = assert(sediment.open(path, { background = false }))
local topic = assert(store:topic("t", {
  partitions = 2, retention_ms = 0, segment_bytes = 10000, file_delete_delay_ms = 0,
}))
local done = assert(store:topic("done", {}))
local queue = assert(store:queue("t", { group = "g" }))
local state = assert(store:topic "t.g.state")
assert(state:alter { segment_bytes = 200000, file_delete_delay_ms = 0 })

local processes, appended, started = {}, {}, 0
local kills, suspensions, crashes = 0, 0, 0

local function start(i)
  started = started + 1
  local file, script = path .. "-" .. i, i > WORKERS and PRODUCER or WORKER
  local pipe, pid = support.launch(file .. ".lua", script, path, math.random(1e9), file, started)
  local line = pipe:read "*l"
  assert(line == "started", line)
  processes[i] = { pipe = pipe, pid = pid, file = file }
end

local function has_crashed(process) return disk.read(process.file) == "crashing\n" end

-- A worker that kills itself is not signalled, since its id may be free already.
local function signal(process, name)
  if has_crashed(process) then return end
  os.execute(("kill -%s %d 2> /dev/null"):format(name, process.pid))
end

local function kill(i)
  local process = processes[i]
  processes[i] = nil
  signal(process, "KILL")
  local output = process.pipe:read "*a"
  assert(output:find "status 137", output)
  process.pipe:close()
  for line in io.lines(process.file) do
    local key, value = line:match "^(%S+) (%a+)$"
    if key then appended[key] = value else crashes = crashes + 1 end
  end
  kills = kills + 1
end

local function replace_crashed()
  for i = 1, WORKERS do
    if processes[i] and has_crashed(processes[i]) then
      kill(i)
      start(i)
    end
  end
end

local function clean()
  assert(state:roll())
  local _, message, code = state:compact { force = true }
  assert(not message or code == "busy", message)
  _, message, code = topic:retain()
  assert(not message or code == "busy", message)
end

-- Nothing else may wait for the suspended process, which can hold a lock.
local function suspend(process)
  signal(process, "STOP")
  core.sleep_ms(math.random(4) == 1 and 250 or 10)
  os.execute(("kill -CONT %d 2> /dev/null"):format(process.pid))
  suspensions = suspensions + 1
end

local function add_crashing(name)
  local batch = {}
  for i = 1, 5 do
    batch[i] = { key = name .. "." .. i, value = i == 3 and "crashing" or "good" }
    appended[batch[i].key] = batch[i].value
  end
  assert(topic:append_batch(batch, { partition = 0 }))
end

local function drain()
  local deadline = core.monotonic_ms() + PATIENCE_MS
  repeat
    core.sleep_ms(20)
    replace_crashed()
    local stats = assert(queue:stats())
    assert(core.monotonic_ms() < deadline, "the queue does not drain")
  until stats.backlog + stats.pending + stats.delayed == 0
end

local function run()
  for i = 1, WORKERS + 1 do start(i) end
  for round = 1, wanted do
    core.sleep_ms(math.random(20))
    local i = math.random(WORKERS + 1)
    if math.random(3) == 1 then suspend(processes[math.random(WORKERS + 1)]) end
    kill(i)
    start(i)
    replace_crashed()
    if round % 5 == 0 then clean() end
    if round % 20 == 10 then add_crashing("batch" .. round) end
    if round % 25 == 15 and topic:partitions() < 6 then
      assert(topic:alter { partitions = topic:partitions() + 1 })
    end
  end
  kill(WORKERS + 1)
  drain()
  -- A single worker is never fenced, however slow it is.
  for i = 2, WORKERS do kill(i) end
  add_crashing "calm"
  drain()
end

local ok, failure = xpcall(run, debug.traceback)
for i in pairs(processes) do
  local was_killed, output = pcall(kill, i)
  if not was_killed then ok, failure = false, output end
end
assert(ok, failure)

local ended, total, letters = {}, 0, 0
local function finish(key)
  assert(not ended[key], key .. " has ended twice")
  ended[key], total = true, total + 1
end
for _, key in done:records() do finish(key) end
for _, key, value in assert(store:topic "t.g.dead"):records() do
  finish(key)
  letters = letters + 1
  -- Earlier, the last attempt of a good record could be killed like any other.
  assert(value == "crashing" or not key:find "^calm", key .. " was taken along by a crash")
end
for key in pairs(appended) do assert(ended[key], key .. " is lost") end

assert(queue:close())
queue = assert(store:queue("t", { group = "g" })) -- This commits the cursors of the killed workers.
clean()
local stats = assert(queue:stats())
assert(stats.lost + stats.resets == 0, "the queue reports a loss")
assert(stats.dead_letters == letters, "the queue miscounts its dead letters")
assert(topic:earliest(0) == topic:latest(0), "retention keeps finished records")
assert(queue:close())
assert(assert(store:maintain()).failed == 0 and #store:verify().problems == 0 and store:close())
support.cleanup()
print(("%d records, %d dead letters, %d crashes by a record, %d suspensions")
  :format(total, letters, crashes, suspensions))
print(("queue: %d passed, 0 failed"):format(kills))
