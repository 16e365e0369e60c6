-- The CPU time of short reads, beside an SQLite table that has an index for each of them.
--     lua bench/log/lookups.lua DIRECTORY RECORDS
-- Both sides read the same rows, and their results are compared.
local cjson = require "cjson"
local median = require "median"
local sediment = require "sediment"
local sqlite = require "sqlite_module"

local directory, count = arg[1], assert(tonumber(arg[2]))
assert(count >= 10000, "COUNT must be at least 10000")

local ROUNDS, PAGE, RECORDS_PER_KEY = 5, 50, 20
local FIRST_MS = sediment.now() - count
local VALUE = '{"id":%d,"name":"%s","city":"Porto","score":%d,"active":true,"plan":"standard"}'

---@param i integer
---@return string
local function key_of(i) return ("%016d"):format(i * 7919 % math.floor(count / RECORDS_PER_KEY)) end

---@param i integer
---@return string
local function value_of(i) return VALUE:format(i, key_of(i), i % 1000) end

assert(os.execute(("rm -rf '%s' && mkdir -p '%s'"):format(directory, directory)))
local store = assert(sediment.open(directory .. "/store", { background = false }))

---@param name string
---@param partitions integer
---@return sediment.topic
local function filled(name, partitions)
  local topic = assert(store:topic(name, { partitions = partitions }))
  for i = 0, count - 1 do
    assert(topic:append(key_of(i), value_of(i), { timestamp = FIRST_MS + i }))
  end
  assert(topic:flush())
  return topic
end

local active, closed, divided = filled("active", 1), filled("closed", 1), filled("divided", 4)
assert(closed:roll())

sqlite.open(directory .. "/db")
sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA mmap_size = 2000000000; BEGIN;
  CREATE TABLE log (id INTEGER PRIMARY KEY, k TEXT, v TEXT, ms INTEGER)]]
local insert = sqlite.prepare "INSERT INTO log VALUES (?, ?, ?, ?)"
for i = 0, count - 1 do insert(i, key_of(i), value_of(i), FIRST_MS + i) end
sqlite.exec "CREATE INDEX by_key ON log (k); CREATE INDEX by_time ON log (ms); COMMIT; BEGIN"

-- ------------------------------------------------------------------------------------------- reads

--- A read takes a random offset, and returns a sum of what it has read.
---@alias bench.lookups.read fun(at: integer): number

---@param ... any an iterator
---@return number
local function sum_of(...)
  local sum = 0
  for _, key, value, ms in ... do sum = sum + #key + #value + ms - FIRST_MS end
  return sum
end

---@param condition string
---@param argument fun(at: integer): any
---@return bench.lookups.read
local function query(condition, argument)
  local _, rows = sqlite.prepare("SELECT id, k, v, ms FROM log WHERE " .. condition)
  return function(at)
    local value = argument(at)
    return sum_of(rows(value))
  end
end

---@param topic sediment.topic
---@param options fun(at: integer): table
---@return bench.lookups.read
local function records(topic, options)
  return function(at) return sum_of(topic:records(options(at))) end
end

local function itself(at) return at end
local function time_of(at) return FIRST_MS + at end
local function one_offset(at) return { from = at, to = at + 1 } end
local function newest() return { reverse = true, limit = PAGE } end

local function record(at)
  local r = assert(active:record(at))
  return #r.key + #r.value + r.timestamp - FIRST_MS
end

local function consume_json()
  local sum, consumer = 0, assert(store:consumer { topics = { "active" }, format = "json" })
  for r in consumer:records() do sum = sum + r.value.score end
  assert(consumer:close())
  return sum
end

local _, all_rows = sqlite.prepare "SELECT id, k, v, ms FROM log"
local function select_json()
  local sum = 0
  for _, _, text in all_rows() do sum = sum + cjson.decode(text).score end
  return sum
end

local by_id = query("id = ?", itself)
local last_page = query("id < ? ORDER BY id DESC LIMIT 50", function() return count end)

-- Each row has a name, the calls of a round, Sediment's read and SQLite's.
local ROWS = {
  { "`record`", 5000, record, by_id },
  { "One offset by `records`, active segment", 5000, records(active, one_offset), by_id },
  { "The same, closed segment", 5000, records(closed, one_offset), by_id },
  { "A page of 50 from an offset", 2000,
    records(active, function(at) return { from = at, limit = PAGE } end),
    query("id >= ? ORDER BY id LIMIT 50", itself) },
  { "A page of 50 from a time", 2000,
    records(active, function(at) return { from = { time = time_of(at) }, limit = PAGE } end),
    query("ms >= ? ORDER BY ms LIMIT 50", time_of) },
  { "A reverse page of 50", 2000,
    records(active, function(at) return { to = at, reverse = true, limit = PAGE } end),
    query("id < ? ORDER BY id DESC LIMIT 50", itself) },
  { "The newest 50", 2000, records(active, newest), last_page },
  { "The newest 50 of four partitions", 1000, records(divided, newest), last_page },
  { "The 20 records of a key", 20,
    records(active, function(at) return { key = key_of(at) } end),
    query("k = ? ORDER BY id", key_of) },
  { "All records by `consumer:records`, as JSON", 1, consume_json, select_json },
}

-- --------------------------------------------------------------------------------------- measuring

---@param read bench.lookups.read
---@param calls integer
---@param seed integer
---@return number microseconds of a call
---@return number sum
local function measure(read, calls, seed)
  collectgarbage()
  local sum, start = 0, os.clock()
  for _ = 1, calls do
    seed = seed * 48271 % 2147483647
    sum = sum + read(PAGE + seed % (count - 2 * PAGE))
  end
  return (os.clock() - start) * 1e6 / calls, sum
end

print(("%s, %d records"):format(rawget(_G, "jit") and "LuaJIT" or _VERSION, count))
print "| Read | Sediment, µs | SQLite, µs | Ratio |"
for _, row in ipairs(ROWS) do
  local name, calls, ours, theirs, ratios = row[1], row[2], {}, {}, {}
  for round = 1, ROUNDS do
    local our_sum, their_sum
    ours[round], our_sum = measure(row[3], calls, round)
    theirs[round], their_sum = measure(row[4], calls, round)
    assert(our_sum == their_sum, name .. ": the results differ")
    ratios[round] = ours[round] / theirs[round]
  end
  print(("| %s | %.1f | %.1f | %.1f |"):format(name, median(ours), median(theirs), median(ratios)))
end

assert(store:close())
sqlite.close()
os.execute(("rm -rf '%s'"):format(directory))
