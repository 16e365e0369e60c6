-- The time that each way of reading a topic takes, relative to topic:records in the same round.
--     lua bench/log/read_paths.lua [RECORDS [PATTERN]]
-- The commands run as child processes, and their times include startup.
local median = require "median"
local sediment = require "sediment"
local now = require("sediment.core").monotonic_ms

local ROUNDS = 5
local count, pattern = tonumber(arg[1] or "1000000"), arg[2] or ""
local directory = assert(io.popen "mktemp -d"):read "*l"
local store = assert(sediment.open(directory .. "/store", { background = false }))

---@param name string
---@param value fun(i: integer): string
local function filled(name, value)
  local topic = assert(store:topic(name, { cleanup_policy = "compact" }))
  for i = 1, count do assert(topic:append(("%016d"):format(i * 7919 % 100000), value(i))) end
  assert(topic:flush())
  return topic
end

local function fill_binary()
  local bytes = {}
  math.randomseed(1)
  for i = 1, 1000100 do bytes[i] = string.char(math.random(0, 255)) end
  local noise = table.concat(bytes)
  filled("binary", function(i) return noise:sub(i * 101 % 1000000 + 1, i * 101 % 1000000 + 100) end)
end

local topic = filled("text", function(i) return ("%016d"):format(i) .. ("x"):rep(84) end)
fill_binary()

local script = assert(io.open(directory .. "/count.lua", "w"))
script:write [[return {
  topics = { "text" }, checkpoint = ... ~= nil, init = function(state) state.n = 0 end,
  on_record = function(_, state) state.n = state.n + 1 end,
}]]
script:close()

local runs = 0

---@param words string DIR stands for the scratch directory, and FRESH for an unused name
---@return fun()
local function command(words)
  return function()
    local line = ("SEDIMENT_STORE=DIR/store %s bin/sediment %s > /dev/null"):format(arg[-1], words)
    local status = os.execute((line:gsub("FRESH", "g" .. runs):gsub("DIR", directory)))
    assert(status == true or status == 0, words)
  end
end

---@param read fun(consumer: sediment.consumer): integer
---@return fun()
local function consuming(read)
  return function()
    local consumer = assert(store:consumer { group = "g" .. runs, topics = { "text" } })
    assert(read(consumer) == count)
    consumer:close()
  end
end

---@param iterator function
---@return integer
local function drain(iterator)
  local n = 0
  for _ in iterator do n = n + 1 end
  return n
end

local function baseline() assert(drain(topic:records()) == count) end

-- LuaJIT does not create the values that a loop over topic:records ignores. These loops use them.
local used = {}

local function baseline_used()
  for _, key, value in topic:records() do used.key, used.value = key, value end
  assert(used.value)
end

local WAYS = {
  { "topic:records", baseline },
  { "consumer:poll", consuming(function(consumer)
    local n = 0
    while n < count do n = n + #assert(consumer:poll()) end
    return n
  end) },
  { "consumer:records", consuming(function(consumer) return drain(consumer:records()) end) },
  { "records, reuse",
    consuming(function(consumer) return drain(consumer:records { reuse = true }) end) },
  { "records, reuse, used", base = baseline_used, consuming(function(consumer)
    local n = 0
    for record in consumer:records { reuse = true } do
      n, used.key, used.value = n + 1, record.key, record.value
    end
    return n
  end) },
  { "run", command "run -q --group FRESH DIR/count.lua" },
  { "run, checkpoint", command "run -q --group FRESH DIR/count.lua checkpoint" },
  { "cat", command "cat text" },
  { "cat --json", command "cat text --json" },
  { "cat, binary", command "cat binary" },
  { "cat --json, binary", command "cat binary --json" },
  { "copy", command "copy -q DIR/store text DIR/copy" },
}

---@param f fun()
---@return number ms
local function timed(f)
  runs = runs + 1
  collectgarbage()
  local began = now()
  f()
  return now() - began
end

print(("\n%-24s %10s %22s"):format(arg[-1], "ns/record", "time / topic:records"))
for _, way in ipairs(WAYS) do
  local times, ratios = {}, {}
  for round = 1, way[1]:find(pattern) and ROUNDS or 0 do
    local base = timed(way.base or baseline)
    times[round] = way[2] == baseline and base or timed(way[2])
    ratios[round] = times[round] / base
    os.execute(("rm -rf '%s/copy'"):format(directory))
  end
  if times[1] then
    print(("%-24s %10.0f %22.2f"):format(way[1], median(times) * 1e6 / count, median(ratios)))
  end
end

local LOOKUPS = {
  { "get", "get -q keys 000000000050" }, { "dump --prefix", "dump -q keys --prefix 0000000000" },
}

---@param words string
---@return number ms
local function command_ms(words)
  local times = {}
  for round = 1, ROUNDS do times[round] = timed(command(words)) end
  return median(times)
end

-- With an ordered table, these must take the same time at ten times the keys.
local function measure_lookups()
  local keyed, few = assert(store:topic("keys", { cleanup_policy = "compact" })), {}
  local tenth = math.max(100, math.floor(count / 10))
  local function add_keys(first, last)
    for i = first, last do assert(keyed:append(("%012d"):format(i), ("x"):rep(100))) end
  end
  add_keys(1, tenth)
  local scans = {}
  for i, lookup in ipairs(LOOKUPS) do scans[i] = command_ms(lookup[2]) end
  local state = assert(store:table("keys", { shared = true, ordered = true }))
  for i, lookup in ipairs(LOOKUPS) do few[i] = command_ms(lookup[2]) end
  add_keys(tenth + 1, 10 * tenth)
  assert(state:update())
  print(("\n%-24s %16s %16s %16s %7s"):format("ms, by number of keys",
    ("no table, %d"):format(tenth), ("table, %d"):format(tenth), ("table, %d"):format(10 * tenth),
    "growth"))
  for i, lookup in ipairs(LOOKUPS) do
    local many = command_ms(lookup[2])
    print(("%-24s %16.0f %16.0f %16.0f %7.2f"):format(
      lookup[1], scans[i], few[i], many, many / few[i]))
  end
end

if ("get, dump"):find(pattern) then measure_lookups() end
store:close()
os.execute(("rm -rf '%s'"):format(directory))
