-- Upgrades a loaded nginx from this tree to another release of the same format, and back. The other
-- release is a copy of this tree with its own version and interface number.
-- It installs with `make install`. tools/debian/check.sh, which has a private /usr, instead names
-- this tree's packages in ISOLATED_DEBS.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"

local DEBS = os.getenv "ISOLATED_DEBS"
local WORKERS, TIMEOUT_SECONDS = 4, 120
local WINDOW, GRACE = 100, 500 -- in requests; see served_application.lua

local function shell(command, ...)
  local script = "(unset MAKEFLAGS MAKELEVEL; %s) 2>&1 && printf ok"
  local output = scripts.shell(script:format(command:format(...)))
  return assert(output:match "^(.-)\n?ok$", output)
end

local function await(what, is_reached)
  local deadline = os.time() + TIMEOUT_SECONDS
  while not is_reached() do
    assert(os.time() < deadline, "timed out: " .. what)
    disk.run "sleep 0.05"
  end
end

-- The copy includes the objects in build/, so make compiles only the file that is edited here.
local function copy_as_next_release(copy)
  shell("cp -a LICENSE Makefile *.md bin csrc docs examples lua tools '%s'", copy)
  shell([[built=$(cat build/mode); cp -a --parents build/mode build/codecs "$built"/obj \
    "$built"/lua.pack "$built"/5.* "$built"/luajit '%s']], copy)

  local function replace(file, pattern, replacement)
    local text, count = disk.read(copy .. file):gsub(pattern, replacement)
    assert.equal(1, count, file .. ": " .. pattern)
    disk.write(copy .. file, text)
  end
  replace("/csrc/lua/module.c", '"_VERSION", SDM_VERSION', '%0 "-next"')
  replace("/csrc/lua/module.c", 'lua_setfield%(L, %-2, "interface"%);',
    '%0 sdml_set_int(L, "interface", 1000);')
  replace("/lua/sediment/init.lua", "local INTERFACE = %d+", "local INTERFACE = 1000")
end

-- Each returns the directories of the modules, and the commands that install the two releases.
local function with_make(copy, directory)
  local make = "make -s -C '%s' install LUA=luajit PREFIX='" .. directory .. "prefix'"
  return {
    share = directory .. "prefix/share", lib = directory .. "prefix/lib",
    this = make:format(scripts.root), next = make:format(copy),
  }
end

local function with_packages(copy)
  if not disk.exists(copy .. "/debs") then
    shell("cd '%s' && sh tools/debian/build.sh debs --reuse", copy)
  end
  local dpkg = "cd '%s' && dpkg --no-triggers --force-unsafe-io -i lua-sediment*.deb sediment_*.deb"
  return {
    share = "/usr/share", lib = "/usr/lib/" .. shell "dpkg-architecture -qDEB_HOST_MULTIARCH",
    this = dpkg:format(DEBS), next = dpkg:format(copy .. "/debs"),
  }
end

local function assert_each_once(what, values, count)
  table.sort(values)
  for n = 1, math.max(count, #values) do assert.equal(n, values[n], what) end
  assert.equal(count, #values, what)
end

local function keys_of(topic)
  local keys = {}
  for _, key in topic:records() do keys[#keys + 1] = tonumber(key) end
  return keys
end

describe("a server under load, installed by " .. (DEBS and "dpkg" or "make"), function()
  if server.missing then return it("is upgraded", function() pending(server.missing) end) end
  local copy, directory, installation, nginx, finish, store, target

  setup(function()
    copy = scripts.directory()
    copy_as_next_release(copy)
  end)
  teardown(function() scripts.remove(copy) end)

  local function is_ready()
    local group = store:group "views"
    return group and group.views and group.views.ready
  end

  local function start(http)
    directory = support.foreign()
    installation = (DEBS and with_packages or with_make)(copy, directory)
    shell("%s", installation.this)
    local first_ms = (os.time() - 86400) * 1000
    nginx = server.start {
      workers = WORKERS, environment = "env -u LUA_PATH -u LUA_CPATH -u LUA_INIT", http = http,
      share = installation.share .. "/lua/5.1", lib = installation.lib .. "/lua/5.1",
      specs = scripts.root .. "/spec/compat",
      first = DEBS and ";;" or "", -- Debian's resty.core must not hide OpenResty's.
      lua = [[lua_package_path "%(first)%(share)/?.lua;%(share)/?/init.lua;%(specs)/?.lua;;";
        lua_package_cpath "%(first)%(lib)/?.so;;";]],
      init_worker = ("require('served_application').start(%q, %d)"):format(directory, first_ms),
      server = "location / { content_by_lua_block { require('served_application').serve() } }",
    }
    store = assert(sediment.open(directory .. "store", { readonly = true }))
    target = assert(sediment.open(directory .. "target", { readonly = true }))
    await("the first build of the views", is_ready)
    finish = nginx:load("/?", 16)
  end

  -- Requests, the queue, the jobs and the mirror must all advance.
  local function await_progress()
    for _, its in ipairs { { store, "events" }, { store, "done" }, { store, "windows" },
      { store, "cards" }, { target, "events" } } do
      local topic
      await(its[2], function()
        topic = its[1]:topic(its[2])
        return topic
      end)
      local goal = topic:latest() + (its[2] == "windows" and 2 or 2 * WINDOW)
      await(its[2] .. "\n" .. nginx:errors(), function() return topic:latest() >= goal end)
    end
  end

  local function check_responses(bodies, count)
    local ids, counts, quotas, versions, last = {}, {}, {}, {}, nil
    for line in bodies:gmatch "[^\n]+" do
      local id, kv_count, quota, version = line:match "^(%d+) (%d+) (%d+) (%S+)$"
      assert(id, line .. "\n" .. nginx:errors())
      local n = #ids + 1
      ids[n], counts[n], quotas[n] = tonumber(id), tonumber(kv_count), tonumber(quota)
      versions[version], last = true, version
    end
    assert_each_once("responses", ids, count)
    assert_each_once("the kv's counts", counts, count)
    assert_each_once("the dict's counts", quotas, count)
    local version = sediment._VERSION
    assert.same({ [version] = true, [version .. "-next"] = true }, versions)
    assert.same({ version, version }, { bodies:match "(%S+)\n", last })
  end

  local function await_views(writable)
    local function rows_of(name)
      local rows = {}
      for key, row in assert(writable:kv(name, { format = "json" })):pairs() do rows[key] = row end
      return rows
    end
    local cards, teams, leads = {}, {}, {}
    for key, member in pairs(rows_of "members") do
      local team = teams[member.team] or { count = 0, sum = 0 }
      cards[key] = { team = member.team, name = "user " .. member.user }
      teams[member.team] = { count = team.count + 1, sum = team.sum + tonumber(member.user) }
      leads[member.team] = math.max(leads[member.team] or 0, tonumber(member.user))
    end
    local shares = {}
    for name, team in pairs(teams) do
      local quarter, lead = { count = 1, sum = team.sum / 4 }, { count = 1, sum = leads[name] }
      shares[name] = { quarter = quarter, lead = lead }
    end
    await("the views", function()
      local found = { rows_of "cards", rows_of "teams", rows_of "shares" }
      return pcall(assert.same, { cards, teams, shares }, found)
    end)
  end

  local function check_store(count)
    local windows, done, mirrored = store:topic "windows", store:topic "done", target:topic "events"
    local closed = math.floor((count - 1 - GRACE) / WINDOW)
    await("the backlog", function()
      return done:latest() >= count and mirrored:latest() >= count and windows:latest() >= closed
    end)
    local writable = support.open(directory .. "store")
    local tally = assert(writable:kv "tally")
    await("the tally", function() return tonumber(tally:get "requests" or 0) >= count end)
    await_views(writable)
    nginx:stop()
    assert.equal(1, select(2, nginx:log():gsub("comparing the views", "")), "builds of the views")
    assert.equal(count, tonumber((tally:get "requests")))
    assert.same(keys_of(store:topic "events"), keys_of(mirrored))
    assert_each_once("records", keys_of(mirrored), count)
    assert_each_once("tasks", keys_of(done), count)
    assert.equal(closed, windows:latest())
    for offset, start_ms, sum in windows:records() do
      assert.same({ offset * WINDOW, WINDOW }, { tonumber(start_ms), tonumber(sum) })
    end
    local users = assert(writable:kv("users", { format = "json" }))
    for id = 1, count do assert.same({ name = "user " .. id }, users:get(tostring(id))) end
  end

  local function upgrade_and_return(replace_workers)
    await_progress()
    for _, release in ipairs { "next", "this" } do
      shell("%s", installation[release])
      await_progress()
      replace_workers()
      await_progress()
      assert.is_true(is_ready())
    end
    local bodies, count, failures = finish()
    finish = nil
    assert.equal("", failures)
    check_responses(bodies, count)
    check_store(count)
  end

  after_each(function()
    if finish then finish() end
    if nginx then nginx:stop() end
    if store then assert(store:close() and target:close()) end
    finish, nginx, store, target = nil, nil, nil, nil
    support.cleanup()
  end)

  it("goes to the next release and back by USR2, and rejects a reload", function()
    start "init_by_lua_block { require 'resty.sediment' }"
    local rejected = 0
    upgrade_and_return(function()
      rejected = rejected + 1
      nginx:signal "HUP"
      await("the rejection", function()
        return select(2, nginx:errors():gsub("init_by_lua error", "")) == rejected
      end)
      -- The old master's new worker finds the other release's files.
      nginx:kill_worker(1, "QUIT")
      await_progress()
      nginx:upgrade(await_progress)
    end)
    assert.equal("", (nginx:errors():gsub("[^\n]*init_by_lua error[^\n]*C module[^\n]*\n?", "")))
  end)

  it("goes to the next release and back by reloads, if only workers load Sediment", function()
    start()
    upgrade_and_return(function()
      local replaced = nginx.pids
      nginx:reload()
      for _, pid in ipairs(replaced) do
        await("an old worker's exit", function() return not disk.exists("/proc/" .. pid) end)
      end
    end)
    assert.equal("", nginx:errors())
  end)
end)
