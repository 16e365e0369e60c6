-- State tables beside LMDB, and in nginx beside ngx.shared.DICT: medians of alternating rounds.
--     luajit bench/tables/init.lua [KEYS]
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local ROUNDS, KEYS = 5, tonumber(arg[1] or 1000000)
local directory = support.foreign()

---@param systems string[] the first is the baseline
---@param rows string[]
---@param measure fun(system: string): string returns one number per row
local function compare(systems, rows, measure)
  local samples = {}
  for round = 1, ROUNDS do
    for _, system in ipairs(systems) do
      local output = measure(system)
      local next_word = output:gmatch "%S+"
      for _, row in ipairs(rows) do
        samples[system .. row] = samples[system .. row] or {}
        samples[system .. row][round] = assert(tonumber(next_word()), output)
      end
    end
  end
  io.write(("%-28s"):format "")
  for _, system in ipairs(systems) do io.write(("%12s%11s"):format(system, "")) end
  for _, row in ipairs(rows) do
    local baseline
    io.write(("\n%-28s"):format(row))
    for _, system in ipairs(systems) do
      table.sort(samples[system .. row])
      local median = samples[system .. row][math.ceil(ROUNDS / 2)]
      baseline = baseline or median
      io.write(("%12.2f%10.2fx"):format(median, median / baseline))
    end
  end
  print "\n"
end

local function run_process(system, step)
  return scripts.shell(("%s bench/tables/process.lua %s %d %s %s"):format(
    arg[-1], scripts.quote(directory), KEYS, system, step or ""))
end

local function beside_lmdb()
  local systems = { "lmdb", "writemap", "kv", KEYS <= 2000000 and "snapshot" or nil }
  print(("State caches: %d keys, 100-byte values, LuaJIT"):format(KEYS))
  for _, system in ipairs(systems) do run_process(system, "load") end
  compare(systems, {
    "private memory, MB", "full collection, ms", "open to first get, ms", "get, first pass, us",
    "get, second pass, us", "put, us",
  }, run_process)
end

-- A request does 100 operations, so that they outweigh the cost of HTTP.
local LOCATION = [[
listen 127.0.0.1:%d reuseport;
keepalive_timeout 60;
location / { content_by_lua_block {
  local dict, puts = ngx.var.arg_system == "DICT", tonumber(ngx.var.arg_puts)
  local cache = dict and ngx.shared.cache or state
  local put = dict and cache.set or cache.put
  for i = 1, 100 do
    local k = key(math.random(0, KEYS - 1))
    assert(i <= puts and put(cache, k, value) or i > puts and cache:get(k))
  end
  ngx.say "ok"
} }]]

local INIT = [[
KEYS, value = %d, ("v"):rep(100)
function key(i) return ("%%016d"):format(i) end
math.randomseed(ngx.worker.pid())
state = assert(assert(require("resty.sediment").open(%q)):kv "t")
for i = ngx.worker.id(), KEYS - 1, 4 do assert(ngx.shared.cache:safe_set(key(i), value)) end]]

local function beside_dict()
  if server.missing or scripts.shell "command -v wrk" == "" then
    return print "The comparison with ngx.shared.DICT needs nginx with its Lua module, and wrk."
  end
  local port = 18000 + os.time() % 1000
  local nginx = server.start {
    workers = 4,
    http = ("lua_shared_dict cache %dm;"):format(KEYS * 300 / 2 ^ 20 + 8),
    init_worker = INIT:format(KEYS, directory .. "/kv"),
    server = LOCATION:format(port),
  }
  print "nginx with four workers, million operations per second"
  local rows = { "get", "95% get, 5% put", "put" }
  local ok, failure = pcall(compare, { "DICT", "kv" }, rows, function(system)
    local rates = {}
    for i, puts in ipairs { 0, 5, 100 } do
      local url = ("http://127.0.0.1:%d/?system=%s&puts=%d"):format(port, system, puts)
      local output = scripts.shell("wrk -t1 -c16 -d1s " .. scripts.quote(url))
      assert(not output:find "Non%-2xx", nginx:errors())
      rates[i] = output:match "Requests/sec:%s*(%S+)" / 1e4
    end
    return table.concat(rates, " ")
  end)
  nginx:stop()
  assert(ok, failure)
end

beside_lmdb()
print(scripts.shell(("%s bench/tables/ordered.lua %d"):format(arg[-1], KEYS)))
print(scripts.shell(("%s bench/tables/one_worker.lua"):format(arg[-1])))
beside_dict()
support.cleanup()
