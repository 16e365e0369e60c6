-- The rows that compare whole processes: the command `sediment` with SQLite.
local cjson = require "cjson"
local sediment = require "sediment"
local sqlite = require "sqlite_module"
local write_inputs = require "applications.inputs"

local programs = {}

local lua = arg[-1]

--- Runs a command with a fresh copy of the input in DIRECTORY/SIDE, and returns its CPU seconds.
---@param directory string
---@param side string
---@param command string in which $d is that copy
---@return number
local function seconds_of(directory, side, command)
  local script = [[d=%s/%s; rm -rf $d; cp -r %s/input $d; TIMEFORMAT="%%U %%S"
    time %s > /dev/null && echo done]]
  script = script:format(directory, side, directory, command)
  local pipe = assert(io.popen(("bash -c '%s' 2>&1"):format(script)))
  local output = pipe:read "*a"
  pipe:close()
  local user, system = output:gsub(",", "."):match "([%d.]+) ([%d.]+)\ndone\n$"
  assert(user, output)
  return tonumber(user) + tonumber(system)
end

--- Compares a table with a query that returns one JSON object of the same keys and values.
---@param directory string
---@param topic string
---@param query string
local function compare_results(directory, topic, query)
  sqlite.open(directory .. "/theirs/db")
  local expected = cjson.decode(sqlite.prepare(query)())
  sqlite.close()
  local store = assert(sediment.open(directory .. "/ours/store"))
  for key, text in assert(store:kv(topic)):pairs() do
    local ours, theirs = cjson.decode(text), assert(expected[key], key)
    expected[key] = nil
    assert(type(theirs) == "table" or ours == theirs, key)
    for name, value in pairs(type(theirs) == "table" and theirs or {}) do
      assert(ours[name] == value, key)
    end
  end
  assert(not next(expected), "a key is missing")
  assert(store:close())
end

---@param our_command string
---@param their_command string
---@param topic string
---@param query string
---@return bench.application
local function comparison(our_command, their_command, topic, query)
  our_command = ("%s bin/sediment %s --store $d/store --quiet"):format(lua, our_command)
  return function(directory)
    assert(require("lfs").mkdir(directory .. "/input"))
    write_inputs(directory .. "/input")
    local function round()
      return seconds_of(directory, "ours", our_command),
        seconds_of(directory, "theirs", their_command)
    end
    return round, function() compare_results(directory, topic, query) end
  end
end

---@param script string
---@param peer string
---@param query string
---@return bench.application
local function job(script, peer, query)
  return comparison(("run bench/applications/jobs/%s.lua"):format(script),
    ("%s bench/applications/sqlite_jobs.lua $d %s"):format(lua, peer), "result", query)
end

programs.totals = job("totals", "totals", [[SELECT json_group_object(k,
  json_object('orders', orders, 'cents', cents, 'last', last, 'status', status)) FROM result]])
programs.latest = job("latest", "latest", "SELECT json_group_object(k, json(v)) FROM result")

local CLOSED = [[SELECT json_group_object(page || ' ' || substr(datetime(minute * 60, 'unixepoch'),
  1, 16), %s) FROM result WHERE minute < (SELECT max(minute) FROM result)]]

programs.window_count = job("window_count", "windows", CLOSED:format "n")
programs.window_table = job("window_table", "windows",
  CLOSED:format "json_object('n', n, 'ms', ms)")

local IMPORT = [[sqlite3 $d/db \
  "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -65536" \
  "PRAGMA locking_mode = EXCLUSIVE; PRAGMA mmap_size = 1073741824" \
  "CREATE TABLE t (id TEXT PRIMARY KEY, customer, status, cents, country, note, at) WITHOUT ROWID" \
  ".import --csv --skip 1 $d/orders.csv t"]]

programs.csv = comparison("produce rows $d/orders.csv --key id", IMPORT, "rows",
  "SELECT json_group_object(id, json_object('cents', cents, 'note', note, 'at', at)) FROM t")

return programs
