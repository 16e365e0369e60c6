-- Idle wake-ups and the delay from a sparse append to its reader, in each host and in 0.2.0.
--     luajit bench/wakeups/init.lua TREE_OF_THE_RELEASE
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local IDLE_MAX, RATIO_MAX = 5, 1 / 3
local root, release = scripts.root, assert(arg[1])

local function paths(tree)
  return ("%s/lua/?.lua;%s/lua/?/init.lua;%s/bench/?.lua;;"):format(tree, tree, root),
    tree .. "/build/luajit/?.so;;"
end

local function start(tree, script, ...)
  local path, cpath = paths(tree)
  return assert(io.popen(("LUA_PATH='%s' LUA_CPATH='%s' exec %s bench/wakeups/%s.lua %s")
    :format(path, cpath, arg[-1], script, table.concat({ ... }, " "))))
end

local function start_nginx(tree, directory, partitions, user)
  return server.start {
    workers = 1,
    lua = ('lua_package_path "%s"; lua_package_cpath "%s";'):format(paths(tree)),
    init_worker = ([[local reader, sediment = require "wakeups.reader", require "resty.sediment"
      ngx.timer.at(0.1, function() reader.run(sediment, nil, %q, %d, %q) end)]])
      :format(directory, partitions, user),
  }
end

local function measure(tree, host, partitions, user)
  local directory = support.foreign()
  os.execute("chmod a+rx " .. directory)
  local writer = start(tree, "writer", directory, partitions)
  assert(writer:read "*l" == "ready")
  local reader = host == "nginx" and start_nginx(tree, directory, partitions, user)
    or start(tree, "reader", host, directory, partitions, user) --[[@as any]]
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

local ROW = "%-14s %-10s %10s %10s %10s %8s"

-- Each ratio is to release 0.2.0 in nginx, for the same kind of user.
local function compare(title, partitions)
  print("\n" .. title)
  print(ROW:format("host", "user", "wake-ups/s", "median us", "p90 us", "ratio"))
  for _, user in ipairs { "writer", "read-only" } do
    local baseline
    local function report(label, tree, host)
      if not is_installed(host) then return print(host .. " is not installed") end
      local idle, median, p90 = measure(tree, host, partitions, user)
      baseline = baseline or median
      local misses = idle > IDLE_MAX or partitions == 1 and median / baseline > RATIO_MAX
      print(ROW:format(label, user, ("%.1f"):format(idle), ("%.0f"):format(median),
        ("%.0f"):format(p90), ("%.2f"):format(median / baseline))
        .. (tree == root and misses and "  MISSED" or ""))
      io.stdout:flush()
    end
    report("nginx, 0.2.0", release, "nginx")
    for _, host in ipairs { "nginx", "luv", "cqueues" } do report(host, root, host) end
  end
end

assert(not server.missing, server.missing)
print(("Required: at most %d idle wake-ups per second, and a third of the delay"):format(IDLE_MAX))
compare("An iterator on one partition", 1)
compare("A table of 256 partitions", 256)
