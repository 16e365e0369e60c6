-- store:kv beside ngx.shared.DICT in one nginx worker, without contention: the CPU time of a call,
-- in alternating rounds.
--     luajit bench/tables/one_worker.lua [KEYS...]
local median = require "median"
local server = require "nginx.server"
local support = require "support"

local ROUNDS = 5
local TARGETS = { get = 0.4, ["put 1000"] = 3, ["incr 1000"] = 3 }

local INIT = [[
  local store = assert(require("resty.sediment").open %q)
  state, keys = assert(store:kv "t"), {}
  for i = 1, %d do keys[i] = ("%%016d"):format(i) end
]]

-- Each loop is compiled anew, so that the two sides share no traces.
local LOCATION = [==[location / { content_by_lua_block {
  local CALLS = {
    put = { "d:put(key, value)", "d:set(key, value)" }, get = { "d:get(key)", "d:get(key)" },
    incr = { "d:incr(key, 1)", "d:incr(key, 1)" },
  }
  local side, count = tonumber(ngx.var.arg_side), math.max(#keys, 300000)
  local d = side == 1 and state or ngx.shared.cache
  if ngx.var.arg_call == "incr" then
    for _, key in ipairs(keys) do assert((side == 1 and d.put or d.set)(d, key, 0)) end
  end
  local loop = assert(loadstring(([[local d, keys, value = ...
    for i = 1, %d do local key = keys[i * 7919 %% #keys + 1] assert(%s) end
  ]]):format(count, CALLS[ngx.var.arg_call][side])))
  local began = os.clock()
  loop(d, keys, ("v"):rep(100))
  ngx.print((os.clock() - began) / count * 1e9)
} }]==]

local function measure(nginx, call, keys)
  local times, ratios = { {}, {} }, {}
  for round = 1, ROUNDS do
    for side = 1, 2 do
      times[side][round] = tonumber(nginx:get(("/?call=%s&side=%d"):format(call, side)))
        or error(nginx:errors())
    end
    ratios[round] = times[1][round] / times[2][round]
  end
  print(("%-6s %8d %10.0f %10.0f %7.2f %7s"):format(call, keys, median(times[1]), median(times[2]),
    median(ratios), TARGETS[call] or TARGETS[call .. " " .. keys] or ""))
end

local function run(keys)
  local nginx = server.start {
    workers = 1, http = ("lua_shared_dict cache %dm;"):format(keys * 300 / 2 ^ 20 + 16),
    server = LOCATION, init_worker = INIT:format(support.path(), keys),
  }
  local ok, failure = pcall(function()
    measure(nginx, "put", keys)
    measure(nginx, "get", keys)
    if keys == 1000 then measure(nginx, "incr", keys) end
  end)
  nginx:stop()
  support.cleanup()
  assert(ok, failure)
end

if server.missing then return print(server.missing) end
print "One nginx worker, ns of CPU time per call"
print(("%-6s %8s %10s %10s %7s %7s"):format("", "keys", "kv", "DICT", "ratio", "target"))
for _, keys in ipairs(arg[1] and arg or { 10, 1000, 1000000 }) do run(tonumber(keys)) end
