-- Kills eight processes at random while they increment counters, add leases and sweep.
--     lua spec/kills/counters.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

local PROCESSES, KEYS = 8, 3

-- It notes each sum after incr has returned it. A kill can come between the two.
local WRITER = [[
math.randomseed(tonumber(arg[2]))
local store = assert(require("sediment").open(arg[1], { options = { linger_ms = 20 } }))
local state = assert(store:table("t", { shared = math.random(4) > 1 }))
local acknowledged = assert(io.open(arg[3], "w"))
acknowledged:setvbuf "line"
print "started"
io.flush()
for _ = 1, 1e6 do
  local key = math.random(3)
  local sum = assert(state:incr(key, 1, { init = 0, ttl = "1d" }))
  acknowledged:write(("%d %d\n"):format(key, sum))
  if sum % 8 == 0 then
    local options = { ttl = math.random(20) .. "ms" }
    local _, message, code = state:add("lease" .. math.random(500), "x", options)
    assert(code == nil or code == "conflict", message)
  end
  if sum % 50 == 0 then assert(state:expire(key, "1d")) end
  if math.random(2000) == 1 then assert(store:maintain()) end
end]]

local path, store, topic = support.begin {
  cleanup_policy = "compact", segment_bytes = 100000, delete_retention_ms = "1h",
  file_delete_delay_ms = 0,
}
local seen, noted, started, kills = {}, 0, 0, 0

local function start()
  started = started + 1
  local file = path .. "-" .. started
  local pipe, pid = support.launch(file .. ".lua", WRITER, path, math.random(1e9), file)
  assert(pipe:read "*l" == "started")
  return { pipe = pipe, pid = pid, file = file }
end

local function kill(writer)
  os.execute("kill -KILL " .. writer.pid)
  local output = writer.pipe:read "*a"
  assert(output:find "status 137", output)
  writer.pipe:close()
  local file = assert(io.open(writer.file))
  for key, sum in file:read("*a"):gmatch "(%d+) (%d+)\n" do
    seen[key] = seen[key] or { highest = 0 }
    assert(not seen[key][sum], "two increments returned the same sum")
    seen[key][sum], seen[key].highest = true, math.max(seen[key].highest, tonumber(sum))
    noted = noted + 1
  end
  file:close()
  os.remove(writer.file)
  kills = kills + 1
end

local writers = {}
for i = 1, PROCESSES do writers[i] = start() end
while kills + PROCESSES < wanted do
  core.sleep_ms(math.random(40))
  local i = math.random(PROCESSES)
  kill(writers[i])
  writers[i] = start()
  -- The first third has one partition, where incr takes its short path.
  local grows = kills > wanted / 3 and kills % 25 == 15
  if grows then assert(topic:alter { partitions = topic:partitions() + 1 }) end
end
for _, writer in ipairs(writers) do kill(writer) end

support.now = core.wall_ms() + 1000
assert(assert(store:maintain()).failed == 0)
for _, shared in ipairs { true, false } do
  local state, total = assert(store:table("t", { shared = shared })), 0
  for key, sums in pairs(seen) do
    assert(tonumber(state:get(key)) >= sums.highest, "an acknowledged increment is lost")
    total = total + tonumber(state:get(key))
  end
  assert(total >= noted and total <= noted + kills, ("%d for %d increments"):format(total, noted))
  assert(state:count() == KEYS, "a lease has outlived its deadline")
end
support.cleanup()
print(("%d increments were acknowledged"):format(noted))
print(("counters: %d passed, 0 failed"):format(kills))
