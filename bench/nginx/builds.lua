-- Compares background work on the nginx that NGINX names with that on the system's nginx.
--     bench/nginx/builds.lua [ROUNDS]
-- The worker is quiet: its only request waits on a semaphore, so no traffic wakes the event loop.
local median = require "median"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local INIT = [[
  local sediment = require "resty.sediment"
  local function open(name) return assert(sediment.open(ngx.config.prefix() .. name)) end
  store = open "store"
  local target = open "target"
  kv, topic = assert(store:kv "t"), assert(store:topic "t")

  local function work(options, f)
    assert(assert(store:queue("t", { group = "g" })):work(f, options))
  end
  local function watch(state, count)
    local watcher = state:watch()
    ngx.timer.at(0, function()
      while not ngx.worker.exiting() do
        if watcher:poll(1000) then count() end
      end
    end)
  end

  -- Each starts work that calls `count` for every record.
  START = {
    queue = function(count) work({}, count) end,
    concurrent_queue = function(count) work({ concurrency = 8 }, count) end,
    yielding_queue = function(count) work({}, function() ngx.sleep(0) count() end) end,
    job = function(count)
      assert(store:job { group = "g", topics = { "t" }, on_record = count })
    end,
    watcher = function(count) watch(kv, count) end,
    on_change = function(count) assert(store:kv("t", { follow = true, on_change = count })) end,
    mirror = function(count)
      watch(assert(target:kv "t"), count)
      assert(sediment.mirror { source = store, target = target, topic = "t", name = "m" })
    end,
  }
]]

local SERVER = [[
  location / { content_by_lua_block {
    local done, counted, appended = require("ngx.semaphore").new(), 0, 0
    START[ngx.var.arg_work](function()
      counted = counted + 1
      if counted == appended then done:post(1) end
    end)
    local function burst(size)
      for i = 1, size do assert(topic:append("k" .. appended + i, "v")) end
      appended = appended + size
      assert(done:wait(50))
    end
    burst(1)
    local now, size = require("sediment.core").monotonic_ms, tonumber(ngx.var.arg_size)
    local began = now()
    repeat burst(size) until now() - began >= 500
    ngx.print((counted - 1) / (now() - began) * 1000)
  } }
]]

local CASES = {
  { "queue", 2000 }, { "concurrent_queue", 2000 }, { "yielding_queue", 2000 }, { "job", 100000 },
  { "watcher", 100000 }, { "on_change", 100000 }, { "mirror", 100000 },
  { "queue", 1 }, { "job", 1 }, { "watcher", 1 }, { "on_change", 1 }, { "mirror", 1 },
}

-- The specs' server reads NGINX when it is loaded, so each measurement is a process.
if arg[1] == "measure" then
  local nginx = server.start { workers = 1, init_worker = INIT, server = SERVER }
  local rate = tonumber(nginx:get(("/?work=%s&size=%s"):format(arg[2], arg[3])))
  nginx:stop()
  print(rate or nginx:errors())
  return support.cleanup()
end

local function measure(environment, case)
  local command = ("%s %s %s measure %s %d"):format(environment, arg[-1], arg[0], case[1], case[2])
  local output = scripts.shell(command)
  return assert(tonumber(output), output)
end

assert(not server.missing, server.missing)
assert(os.getenv "NGINX", "set NGINX to the binary to compare with the system's nginx")
print(("%-17s %7s %12s %12s %6s"):format("records/s", "burst", "system", "NGINX", "ratio"))
for _, case in ipairs(CASES) do
  local system, named, ratios = {}, {}, {}
  for round = 1, tonumber(arg[1]) or 5 do
    system[round], named[round] = measure("env -u NGINX", case), measure("", case)
    ratios[round] = named[round] / system[round]
  end
  print(("%-17s %7d %12.0f %12.0f %6.2f"):format(case[1], case[2], median(system), median(named),
    median(ratios)))
end
