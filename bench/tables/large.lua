-- A shared table with a million small keys, and one with many more: open, get and private memory,
-- each in a new process while the file is cached. 100 million keys need 12 GB of disk and memory.
--     luajit bench/tables/large.lua DIRECTORY [KEYS]
local sediment = require "sediment"

local ROUNDS, GETS, MILLION = 5, 2000000, 1000000

local function key(i) return ("%09d"):format(i) end

local function measure(path, keys)
  local began = os.clock()
  local store = assert(sediment.open(path, { background = false }))
  local state = assert(store:table("t", { shared = true }))
  assert(state:get(key(1)))
  local seconds = { os.clock() - began }
  -- The first pass also maps the pages.
  for pass = 2, 3 do
    began = os.clock()
    for _ = 1, GETS do assert(state:get(key(math.random(keys)))) end
    seconds[pass] = (os.clock() - began) / GETS
  end
  local kb = assert(io.open "/proc/self/status"):read "*a":match "RssAnon:%s*(%d+)"
  print(seconds[1] * 1e3, seconds[2] * 1e6, seconds[3] * 1e6, kb / 1024)
  assert(store:close())
end

local function build(keys)
  local path = ("%s/large-%d"):format(arg[1], keys)
  local store = assert(sediment.open(path, { background = false }))
  local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
  for i = 1, keys do assert(topic:append(key(i), "value")) end
  assert(assert(store:table("t", { shared = true })):count() == keys)
  assert(store:close())
  return { path = path, keys = keys, samples = { {}, {}, {}, {} } }
end

if arg[3] then return measure(arg[1], tonumber(arg[2])) end
local sizes = { build(MILLION), build(tonumber(arg[2]) or (100 * MILLION)) }
for round = 1, ROUNDS do
  for _, size in ipairs(sizes) do
    local command = ("%s %s '%s' %d measure"):format(arg[-1], arg[0], size.path, size.keys)
    local child = assert(io.popen(command))
    for _, samples in ipairs(size.samples) do samples[round] = assert(child:read "*n") end
    child:close()
  end
end
print "     keys   open, ms   get, first pass, us   second pass, us   private MB"
for _, size in ipairs(sizes) do
  local medians = {}
  for i, samples in ipairs(size.samples) do
    table.sort(samples)
    medians[i] = samples[math.ceil(ROUNDS / 2)]
  end
  print(("%9d %10.2f %21.2f %17.2f %12.1f"):format(
    size.keys, medians[1], medians[2], medians[3], medians[4]))
  os.execute(("rm -r '%s'"):format(size.path))
end
