-- One measurement of bench/ratios/init.lua, in a process of its own, so that no two share LuaJIT's
-- traces. It prints the CPU time of one operation in microseconds.
--     lua bench/ratios/workloads.lua DIRECTORY NAME [NUMBER]
local directory, name, number = arg[1], arg[2], tonumber(arg[3])

if name == "heap" then
  require "sediment"
  collectgarbage()
  collectgarbage()
  return print(collectgarbage "count")
end

local KEYS, VALUE = 10000, ("v"):rep(100)
local CALLS = tonumber(os.getenv "CALLS") or 300000

local store = assert(require("sediment").open(directory))
local keys = {}
for i = 1, KEYS do keys[i] = ("%016d"):format(i) end

local function time(f, calls)
  local began = os.clock()
  for i = 1, calls do f(keys[i * 7919 % KEYS + 1]) end
  return (os.clock() - began) / calls * 1e6
end

-- The first pass creates the keys and compiles the loop.
local function measure(f, calls)
  time(f, 2 * KEYS)
  return time(f, calls or CALLS)
end

local function shared_table(value)
  assert(store:topic("t", { cleanup_policy = "compact", partitions = number }))
  local state = assert(store:table("t", { shared = true }))
  for i = 1, value and KEYS or 0 do assert(state:put(keys[i], value)) end
  return state
end

local function dict() return assert(require("resty.sediment.dict").new(store, "t")) end

local workloads = {}

function workloads.get()
  local state = shared_table(VALUE)
  return measure(function(key) assert(state:get(key)) end, 5 * CALLS)
end

function workloads.put()
  local state = shared_table()
  return measure(function(key) assert(state:put(key, VALUE)) end)
end

function workloads.put_ttl()
  local state, options = shared_table(), { ttl = "1h" }
  return measure(function(key) assert(state:put(key, VALUE, options)) end)
end

function workloads.incr()
  local state, options = shared_table(), { init = 0 }
  return measure(function(key) assert(state:incr(key, 1, options)) end)
end

function workloads.incr_ttl()
  local state, options = shared_table(), { init = 0, ttl = "1h" }
  return measure(function(key) assert(state:incr(key, 1, options)) end)
end

function workloads.transaction()
  local state, current = shared_table "0", nil
  local function add(tx) tx:put(state, current, tx:get(state, current) + 1) end
  return measure(function(key)
    current = key
    assert(store:transaction(add))
  end, CALLS / 3)
end

function workloads.dict_get()
  local d = dict()
  for i = 1, KEYS do assert(d:set(keys[i], VALUE, 3600)) end
  return measure(function(key) assert(d:get(key)) end, 5 * CALLS)
end

function workloads.dict_set()
  local d = dict()
  return measure(function(key) assert(d:set(key, VALUE, 3600)) end)
end

function workloads.dict_incr()
  local d = dict()
  return measure(function(key) assert(d:incr(key, 1, 0, 3600)) end)
end

function workloads.roll()
  local topic = assert(store:topic("t", { segment_index_bytes = 1024 }))
  for _ = topic:latest() + 1, number do assert(topic:append("k", VALUE) and topic:roll()) end
  assert(topic:flush())
  return assert(io.popen(("%s %s %s rolls"):format(arg[-1], arg[0], directory))):read "*n"
end

-- In a second process, whose first use of the partition counts too.
function workloads.rolls()
  local topic = assert(store:topic "t")
  return time(function(key) assert(topic:append(key, VALUE) and topic:roll() and topic:flush()) end,
    10)
end

print(workloads[name]())
assert(store:close())
