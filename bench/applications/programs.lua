-- The rows that compare whole processes: the command `sediment` with SQLite.
local cjson = require "cjson"
local inputs = require "applications.inputs"
local sediment = require "sediment"
local sqlite = require "sqlite_module"

local programs = {}

local lua = arg[-1]

--- Runs a command with a fresh copy of the input in DIRECTORY/SIDE. Bash measures the time, because
--- GNU time rounds it to 10 ms.
---@param directory string
---@param side string
---@param command string in which $d is that copy
---@return number cpu_seconds
---@return string usage its peak resident memory, and the bytes that it has dirtied in files
local function run(directory, side, command)
  local script = [[i=%s/input; d=%s/%s; rm -rf $d; mkdir $d; ln $i/*.?sv $d
    if [ ${d##*/} = ours ]; then cp -r $i/store $d; find $d -type f -exec sync {} +; fi
    TIMEFORMAT="%%U %%S"; time /usr/bin/time -f "%%M %%O" %s > /dev/null && echo done]]
  script = script:format(directory, directory, side, command)
  local pipe = assert(io.popen(("bash -c '%s' 2>&1"):format(script)))
  local output = pipe:read "*a"
  pipe:close()
  local kib, blocks, user, system =
    output:gsub(",", "."):match "(%d+) (%d+)\n([%d.]+) ([%d.]+)\ndone\n$"
  assert(kib, output)
  local usage = ("%.0f MiB peak, %.0f MiB written"):format(kib / 1024, blocks / 2048)
  return tonumber(user) + tonumber(system), usage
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

---@param input bench.input
---@param our_command string
---@param their_command string
---@param topic string
---@param query string
---@return bench.application
local function comparison(input, our_command, their_command, topic, query)
  our_command = ("%s bin/sediment %s --store $d/store --quiet"):format(lua, our_command)
  return function(directory)
    assert(require("lfs").mkdir(directory .. "/input"))
    local store = assert(sediment.open(directory .. "/input/store"))
    input(store, directory .. "/input")
    assert(store:close())
    local function round()
      local ours, our_usage = run(directory, "ours", our_command)
      local theirs, their_usage = run(directory, "theirs", their_command)
      return ours, theirs, our_usage .. "; against " .. their_usage
    end
    return round, function() compare_results(directory, topic, query) end
  end
end

---@param input bench.input
---@param script string
---@param peer string
---@param query string
---@return bench.application
local function job(input, script, peer, query)
  return comparison(input, ("run bench/applications/jobs/%s.lua"):format(script),
    ("%s bench/applications/sqlite_jobs.lua $d %s"):format(lua, peer), "result", query)
end

local TOTALS = [[SELECT json_group_object(k,
  json_object('orders', orders, 'cents', cents, 'last', last, 'status', status)) FROM result]]

programs.totals = job(inputs.orders, "totals", "totals", TOTALS)
programs.two_million = job(inputs.many_orders, "totals", "totals large", TOTALS)
programs.latest = job(inputs.orders, "latest", "latest",
  "SELECT json_group_object(k, json(v)) FROM result")

local CLOSED = [[SELECT json_group_object(page || ' ' || substr(datetime(minute * 60, 'unixepoch'),
  1, 16), %s) FROM result WHERE minute < (SELECT max(minute) FROM result)]]

programs.window_count = job(inputs.visits, "window_count", "windows", CLOSED:format "n")
programs.window_table = job(inputs.visits, "window_table", "windows",
  CLOSED:format "json_object('n', n, 'ms', ms)")

local IMPORT = [[sqlite3 $d/db \
  "PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = FULL; PRAGMA cache_size = -65536" \
  "PRAGMA locking_mode = EXCLUSIVE; PRAGMA mmap_size = 1073741824" \
  "CREATE TABLE t (id TEXT PRIMARY KEY, customer, status, cents, country, note, at) WITHOUT ROWID" \
  ".import --csv --skip 1 $d/orders.csv t"]]

-- SQLite imports every column as text.
local PRODUCE = "produce rows $d/orders.csv --key id "
  .. "--text id,customer,status,cents,country,note,at"

programs.csv = comparison(inputs.csv, PRODUCE, IMPORT, "rows",
  "SELECT json_group_object(id, json_object('cents', cents, 'note', note, 'at', at)) FROM t")

return programs
