-- The writing side of the wake-up benchmark.
--     luajit writer.lua DIRECTORY PARTITIONS
-- Prints the idle wake-ups per second of the reader's process, and the median and p90 delay in µs.
local core = require "sediment.core"
local reader = require "wakeups.reader"
local sediment = require "sediment"

local IDLE_MS, RECORDS = 3000, 200
local directory, partitions = arg[1], tonumber(arg[2])

local function await(pattern)
  for _ = 1, 3000 do
    local file = io.open(directory .. "/arrivals")
    local found = file and file:read("*a"):match(pattern)
    if file then file:close() end
    if found then return found end
    core.sleep_ms(10)
  end
  error "the reader does not respond"
end

local function wakeups(pid)
  local pipe, sum = assert(io.popen(("cat /proc/%s/task/*/status"):format(pid))), 0
  for count in pipe:read("*a"):gmatch "\nvoluntary_ctxt_switches:%s*(%d+)" do sum = sum + count end
  pipe:close()
  return sum
end

local store = assert(sediment.open(directory .. "/store", { mode = "0755" }))
local topic = assert(store:topic("t", { partitions = partitions }))
print "ready"
io.stdout:flush()

local pid = await "^(%d+)\n"
core.sleep_ms(1200)
local before = wakeups(pid)
core.sleep_ms(IDLE_MS)
local idle = (wakeups(pid) - before) * 1000 / IDLE_MS

local sent, delays = {}, {}
for i = 1, RECORDS do
  core.sleep_ms(30 + math.random()) -- The fraction keeps it out of step with a polling reader.
  local key = i == RECORDS and "end" or "key"
  sent[i] = reader.now()
  assert(topic:append(key, i))
end
for arrival in await("\n(.*) end\n"):gmatch "%S+" do
  delays[#delays + 1] = tonumber(arrival) - sent[#delays + 1]
end
table.sort(delays)
assert(#delays == RECORDS and store:close())
print(pid, idle, delays[RECORDS / 2], delays[RECORDS * 0.9])
