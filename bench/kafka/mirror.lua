-- A mirror that drains a backlog, beside kcat with the same records and settings, in turns.
--     SEDIMENT_CLUSTER=HOST:PORT LUA kafka_mirror.lua COUNT ROUNDS DIRECTORY
-- Each turn is a process of its own, and its start-up counts. kcat reads from and writes to a file.
local core = require "sediment.core"
local median = require "median"
local sediment = require "sediment"

local SERVERS = os.getenv "SEDIMENT_CLUSTER"
local CLUSTER = "kafka://" .. SERVERS
-- kcat pauses when librdkafka's queue fills up, unless the queue can hold the topic.
local LARGE_QUEUE = "-X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000"
local TARGET_RATIO, TARGET_MB = 0.8, 100

if arg[1] == "drain" then
  local mirror = assert(sediment.mirror {
    source = arg[2], topic = arg[3], target = arg[4], target_topic = arg[5], source_id = arg[6],
  })
  assert(mirror:wait() and mirror:close())
  local kb = assert(io.open "/proc/self/status"):read "*a":match "VmHWM:%s*(%d+)"
  return print(mirror:stats().records, kb)
end

local count, rounds, directory = assert(tonumber(arg[1])), assert(tonumber(arg[2])), arg[3]
local cluster = assert(sediment.open(CLUSTER, { timeout_ms = 120000 }))

-- Returns the wall time, the processor time and the output of a command.
local function run(format, ...)
  local began = core.monotonic_ms()
  local pipe = assert(io.popen(("bash -c 'time -p %s' 2>&1"):format(format:format(...))))
  local output = pipe:read "*a"
  pipe:close()
  local cpu = output:match "user ([%d.]+)" + output:match "sys ([%d.]+)"
  return { ms = core.monotonic_ms() - began, cpu = cpu }, output
end

local function drain(...)
  local turn, output = run("%s %s drain %s", arg[-1], arg[0], table.concat({ ... }, " "))
  -- The mirror warns first, because each round has another target.
  local records, kb = output:match "(%d+)\t(%d+)\nreal"
  assert(tonumber(records) == count, output)
  turn.mb = kb / 1024
  return turn
end

local function write_backlog()
  local store = assert(sediment.open(directory .. "/source"))
  local topic, file = assert(store:topic("t", {})), assert(io.open(directory .. "/lines", "w"))
  local value = ("v"):rep(92)
  for i = 1, count do
    local key = ("k%07d"):format(i)
    assert(topic:append(key, value) and file:write(key, ":", value, "\n"))
  end
  assert(file:close() and store:close())
end

local function round(turns)
  local ours, theirs = "mirror-" .. core.random_id(), "kcat-" .. core.random_id()
  assert(cluster:topic(ours, {}) and cluster:topic(theirs, {}))
  table.insert(turns["to a cluster"], {
    kcat = run("kcat -P -b %s -t %s -K: -H sediment.source=edge -X acks=all "
      .. "-X enable.idempotence=true -X linger.ms=5 < %s/lines", SERVERS, theirs, directory),
    mirror = drain(directory .. "/source", "t", CLUSTER, ours, "edge"),
  })
  table.insert(turns["from a cluster"], {
    kcat = run("kcat -C -b %s -t %s -c %d -q -f %%k:%%s%%h. -X check.crcs=true %s > %s/read",
      SERVERS, ours, count, LARGE_QUEUE, directory),
    mirror = drain(CLUSTER, ours, directory .. "/target", "t"),
  })
  assert(cluster:topic(theirs):latest() == count)
  local function size(name) return io.open(directory .. "/" .. name):seek "end" end
  assert(size "read" == size "lines" + count * #"sediment.source=edge")
  assert(cluster:delete_topic(ours) and cluster:delete_topic(theirs))
  os.execute(("rm -r '%s/target' '%s/read'"):format(directory, directory))
end

local turns = { ["to a cluster"] = {}, ["from a cluster"] = {} }
write_backlog()
for _ = 1, rounds do round(turns) end
for _, direction in ipairs { "to a cluster", "from a cluster" } do
  local list = turns[direction]
  print(("mirror %-14s %8.0f records/s, %.2fx kcat's rate (target %.1f), %.2fx its processor time, "
    .. "%.0f MB (target %d)"):format(direction,
    median(list, function(turn) return 1000 * count / turn.mirror.ms end),
    median(list, function(turn) return turn.kcat.ms / turn.mirror.ms end), TARGET_RATIO,
    median(list, function(turn) return turn.mirror.cpu / turn.kcat.cpu end),
    median(list, function(turn) return turn.mirror.mb end), TARGET_MB))
end
cluster:close()
