-- Idle wake-ups and the delay from a sparse append to its reader, in each host.
--     luajit bench/wakeups/init.lua
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local IDLE_MAX = 5
local root = scripts.root
local PATH = ("%s/lua/?.lua;%s/lua/?/init.lua;%s/bench/?.lua;;"):format(root, root, root)
local CPATH = root .. "/build/luajit/?.so;;"

local function start(script, ...)
  return assert(io.popen(("LUA_PATH='%s' LUA_CPATH='%s' exec %s bench/wakeups/%s.lua %s")
    :format(PATH, CPATH, arg[-1], script, table.concat({ ... }, " "))))
end

local function start_nginx(directory, partitions, user)
  return server.start {
    workers = 1,
    lua = ('lua_package_path "%s"; lua_package_cpath "%s";'):format(PATH, CPATH),
    init_worker = ([[local reader, sediment = require "wakeups.reader", require "resty.sediment"
      ngx.timer.at(0.1, function() reader.run(sediment, nil, %q, %d, %q) end)]])
      :format(directory, partitions, user),
  }
end

local function measure(host, partitions, user)
  local directory = support.foreign()
  os.execute("chmod a+rx " .. directory)
  local writer = start("writer", directory, partitions)
  assert(writer:read "*l" == "ready")
  local reader = host == "nginx" and start_nginx(directory, partitions, user)
    or start("reader", host, directory, partitions, user) --[[@as any]]
  local pid, idle, median, p90 = writer:read("*n", "*n", "*n", "*n")
  writer:close()
  if host == "nginx" then reader:stop() else os.execute("kill " .. assert(pid)) reader:close() end
  support.cleanup()
  return idle, median, p90
end

local function is_installed(host)
  if host == "nginx" then return not server.missing end
  return (pcall(require, host))
end

local ROW = "%-14s %-10s %10s %10s %10s"

local function report(host, partitions, user)
  if not is_installed(host) then return print(host .. " is not installed") end
  local idle, median, p90 = measure(host, partitions, user)
  print(ROW:format(host, user, ("%.1f"):format(idle), ("%.0f"):format(median),
    ("%.0f"):format(p90)) .. (idle > IDLE_MAX and "  MISSED" or ""))
  io.stdout:flush()
end

local function compare(title, partitions)
  print("\n" .. title)
  print(ROW:format("host", "user", "wake-ups/s", "median us", "p90 us"))
  for _, user in ipairs { "writer", "read-only" } do
    for _, host in ipairs { "nginx", "luv", "cqueues" } do report(host, partitions, user) end
  end
end

assert(not server.missing, server.missing)
print(("Required: at most %d idle wake-ups per second"):format(IDLE_MAX))
compare("An iterator on one partition", 1)
compare("A table of 256 partitions", 256)
