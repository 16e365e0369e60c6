-- The request rate of examples/nginx/shipping, beside a buffered access_log with the same fields.
-- A turn of the example lasts until its receiver, another nginx, has answered for all entries.
--     bench/nginx/shipping.lua [SECONDS [ROUNDS]]
local core = require "sediment.core"
local disk = require "disk"
local median = require "median"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local SECONDS, ROUNDS = tonumber(arg[1]) or 2, tonumber(arg[2]) or 7
local ADDRESS, RECEIVER_PORT = "127.0.0.1:18643", 18644

local missing = server.missing or disk.run "command -v wrk > /dev/null" ~= 0 and "needs wrk"
if missing then
  print("nginx: " .. missing)
  os.exit(1)
end

local HTTP = [[
  init_by_lua_block { package.path = "DIR?.lua;" .. package.path require "shipping" }
  log_format entry escape=json '{"id":"$request_id","time":"$time_iso8601","client":"$remote_addr",'
    '"status":$status,"method":"$request_method","uri":"$request_uri","seconds":$request_time}';
  server {
    listen ADDRESS;
    keepalive_timeout 60;
    keepalive_requests 1000000000;
    location = /access_log {
      content_by_lua_block { ngx.say "hello" }
      access_log DIRaccess.log entry buffer=64k flush=1s;
    }
    location = /shipping {
      content_by_lua_block { ngx.say "hello" }
      log_by_lua_block { require("shipping").log() }
    }
  }]]

local RECEIVER = [[server { listen 127.0.0.1:%d; client_body_buffer_size 2m;
  location / { content_by_lua_block { ngx.req.read_body() ngx.exit(204) } } }]]

local directory = support.foreign()
for _, name in ipairs { "shipping.lua", "shipping_job.lua" } do
  local text = disk.read(scripts.root .. "/examples/nginx/" .. name)
  disk.write(directory .. name, (text:gsub("8686", RECEIVER_PORT)))
end
local receiver = server.start { workers = 1, http = RECEIVER:format(RECEIVER_PORT) }
local nginx = server.start {
  workers = 1, init_worker = 'require("shipping").start()',
  http = HTTP:gsub("DIR", directory):gsub("ADDRESS", ADDRESS),
}
local store = support.open(nginx.folder .. "/store")

local function lag()
  local commits = assert(store:group "ship").offsets.requests
  return store:topic("requests"):latest() - commits[0].offset
end

local function cpu_us()
  local sum = 0
  local times = scripts.shell(("cat /proc/%s/task/*/schedstat"):format(nginx.pids[1]))
  for ns in times:gmatch "(%d+) %d+ %d+\n" do sum = sum + ns / 1000 end
  return sum
end

local function turn(path)
  local before = cpu_us()
  local command = "wrk -t1 -c32 -d%ds -s bench/nginx/load.lua http://%s/%s 2>&1"
  local said = scripts.shell(command:format(SECONDS, ADDRESS, path))
  local responses, seconds, failed = said:match "\nsummary (%d+) (%S+) %S+ %S+ (%d+)"
  assert(failed == "0", said)
  local backlog = lag()
  while lag() > 0 do core.sleep_ms(20) end
  return { rate = responses / seconds, cpu = (cpu_us() - before) / responses, backlog = backlog }
end

local function measure()
  local turns = { access_log = {}, shipping = {} }
  for round = 0, ROUNDS do -- The first one compiles what is hot.
    for path, list in pairs(turns) do list[round] = turn(path) end
  end
  assert(nginx:errors() == "", nginx:errors())
  print(("%-12s %10s %8s %8s %16s"):format("one worker", "requests/s", "ratio", "CPU us", "unsent"))
  for _, path in ipairs { "access_log", "shipping" } do
    local own = turns[path]
    print(("%-12s %10.0f %8.2f %8.1f %16d"):format(path,
      median(own, function(each) return each.rate end),
      median(own, function(each, i) return each.rate / turns.access_log[i].rate end),
      median(own, function(each) return each.cpu end),
      median(own, function(each) return each.backlog end)))
  end
end

local ok, failure = xpcall(measure, debug.traceback)
nginx:stop()
receiver:stop()
support.cleanup()
assert(ok, failure)
