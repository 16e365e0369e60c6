-- The library leaves its host's allocator and signals alone, and lives within the host's limits.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local version = jit and "luajit" or "lua" .. _VERSION:match "%d%.%d"
if disk.run("pkg-config --exists " .. version) ~= 0 then
  describe("a guest", function()
    it("is tested", function() pending("needs the headers of " .. version) end)
  end)
  return
end

local PRELUDE = [[
io.stdout:setvbuf "no"
package.cpath = arg[1] .. "/?.so;" .. package.cpath
local probe, plugin = require "probe", arg[1] .. "/plugin.so"
local function open(options) return assert(require("sediment").open("store", options)) end
local BUSY = { log_initial_task_delay_ms = 0, log_retention_check_interval_ms = 20,
  log_cleaner_backoff_ms = 20, linger_ms = 20 }
local function eventually(topic, condition)
  local deadline = os.time() + 60
  while not condition() do
    assert(os.time() < deadline, "timed out")
    topic:wait(topic:latest(), 10)
  end
end
]]
local BY_SIGBUS, BY_SIGXFSZ = 128 + 7, 128 + 25

describe("as a guest, the library", function()
  local built
  setup(function()
    built = scripts.directory()
    local cc = "cc -D_GNU_SOURCE -shared -fPIC -o " .. built
    assert.equal(0, disk.run(
      cc .. "/probe.so spec/hosts/probe.c $(pkg-config --cflags " .. version .. ") -ldl && " ..
      cc .. "/plugin.so -Icsrc spec/hosts/plugin.c build/libsediment.a " ..
      "$(make -s list-libs)"))
  end)
  teardown(function() scripts.remove(built) end)
  after_each(support.cleanup)

  -- Returns the program's output and exit status. The shell's report of a signal is left out.
  local function run(text, limits, directory)
    directory = directory or support.foreign()
    local command = disk.script(directory .. "host.lua", PRELUDE .. text)
    local output, status = scripts.shell((
      "exec 2> /dev/null; cd '%s'; ulimit -c 0; %s (exec timeout 100 %s '%s' 2>&1); echo $?"
    ):format(directory, limits or "", command, built)):match "^(.-)(%d+)\n$"
    return output, tonumber(status)
  end

  local function succeeds(...) assert.same({ "", 0 }, { run(...) }) end

  it("polls within the host's memory limit, through its allocator", function()
    succeeds [[
      local store = open { background = false }
      local topic = store:topic("t", {})
      for i = 1, 30000 do topic:append("k" .. i, ("v"):rep(20 + math.floor(i / 300) * 7 % 200)) end
      local consumer, read, foreign = store:consumer { topics = { "t" } }, 0, false
      local function check() foreign = foreign or not probe.has_own_allocator() end
      collectgarbage()
      -- LuaJIT does not collect when an allocation fails.
      probe.limit_memory(jit and 8000000 or 900000)
      while read < 30000 do
        if newproxy then getmetatable(newproxy(true)).__gc = check
        else setmetatable({}, { __gc = check }) end
        read = read + #assert(consumer:poll())
      end
      os.exit(foreign and 1 or 0)]]
  end)

  describe("delivers the host's own SIGBUS as the kernel does", function()
    for _, case in ipairs {
      { "once", "probe.fault()", BY_SIGBUS },
      { "once nodefer mask onstack", "probe.fault()", BY_SIGBUS },
      { "once", "probe.send_sigbus() print 'alive' probe.send_sigbus()", BY_SIGBUS },
      { "once", "probe.send_sigbus() close() probe.send_sigbus()", BY_SIGBUS },
      { "mask", "probe.send_sigbus() probe.send_sigbus()", 0 },
      { "ignore", "probe.send_sigbus() print 'alive' probe.fault()", BY_SIGBUS },
      { "default", "probe.fault()", BY_SIGBUS },
      { "default", "probe.send_sigbus()", BY_SIGBUS },
      { "default", "print(probe.await_blocked_sigbus())", 0 },
    } do
      it(case[1] .. ": " .. case[2], function()
        local program = "probe.handle_sigbus '" .. case[1] .. "' %s " ..
          "local function close() return store and store:close() end " .. case[2]
        local expected = run(program:format "")
        assert.same({ expected, case[3] }, { run(program:format "local store = open()") })
      end)
    end
  end)

  it("survives truncation beside a one-shot handler and behind a later one", function()
    local output, status = run [[
      probe.handle_sigbus "once"
      local store = open { background = false }
      local topic = store:topic("t", {})
      topic:append("k", "v")
      probe.send_sigbus()
      probe.handle_sigbus "chain"
      io.open("store/t-0/sediment.control", "w"):close()
      assert(not topic:append("k", "v"))
      store:close()
      assert(probe.has_own_handler())]]
    assert.equal(0, status, output)
    assert.matches("^handler: fault=0.*handler: fault=1", output)
  end)

  for name, visit in pairs {
    ["the Lua module"] = [[probe.in_other_state 'assert(require("sediment").open "store")']],
    ["a plug-in"] = [[assert(probe.call_plugin(plugin, "open_and_close") == 0)]],
  } do
    it("restores the host's handler when " .. name .. " is unloaded", function()
      succeeds("probe.handle_sigbus '' " .. visit .. " assert(probe.has_own_handler())")
    end)
  end

  it("leaves no dangling handler when a plug-in is unloaded with its store open", function()
    local output, status = run [[
      probe.handle_sigbus ""
      assert(probe.call_plugin(plugin, "open_store") == 0)
      probe.send_sigbus()]]
    assert.equal(0, status)
    assert.matches("^handler: fault=0", output)
  end)

  it("changes no signal that a child inherits, and keeps SIGXFSZ for the host's writes", function()
    local output, status = run([[
      local function signals()
        local child = io.popen "exec grep -E 'Sig(Blk|Ign)' /proc/self/status"
        local text = child:read "*a"
        child:close()
        return text .. io.open "/proc/self/status":read "*a":match "SigBlk.-SigIgn:%s*%x+"
      end
      local before, topic = signals(), open { background = false }:topic("t", {})
      local offset, _, code
      repeat offset, _, code = topic:append(nil, ("x"):rep(1000)) until not offset
      print(code, signals() == before)
      io.open("own", "w"):write(("x"):rep(3000000))]], "ulimit -f 1000;")
    assert.same({ "disk_full\ttrue\n", BY_SIGXFSZ }, { output, status })
  end)

  describe("without threads", function()
    it("names the way out, after which every call works", function()
      succeeds [[
        assert(probe.forbid_threads())
        local store, message, code = require("sediment").open "store"
        assert(not store and code == "io" and message:find "background = false", message)
        local url = "file://" .. os.getenv "PWD" .. "/tier"
        store = open { background = false, options = { remote_storage_url = url } }
        local compacted = store:topic("c", { cleanup_policy = "compact" })
        for i = 1, 20000 do assert(compacted:append("k" .. i % 10, ("v"):rep(1000))) end
        assert(compacted:roll() and compacted:compact { force = true })
        assert(compacted:records()() == 19990)
        local tiered = store:topic("t", { remote_storage_enable = true, local_retention_bytes = 0 })
        assert(tiered:append("k", "v", { sync = true }) and tiered:roll())
        local report = assert(store:maintain())
        assert(report.failed == 0, report.reason)
        assert(tiered:segments()[1].tier == "remote" and select(3, tiered:records()()) == "v")
        assert(store:verify())
        assert(store:backup "backup")
        assert(store:close())]]
    end)

    it("does all background work on the thread that it already has", function()
      succeeds [[
        BUSY.remote_storage_url = "file://" .. os.getenv "PWD" .. "/tier"
        BUSY.remote_log_manager_task_interval_ms = 20
        local store = open()
        assert(probe.forbid_threads())
        open { options = BUSY }
        local compacted = store:topic("c", { cleanup_policy = "compact" })
        local tiered = store:topic("t", { remote_storage_enable = true, local_retention_bytes = 0 })
        for _, topic in ipairs { compacted, tiered } do
          for _ = 1, 3 do assert(topic:append("k", "v")) end
          assert(topic:roll())
        end
        eventually(tiered, function()
          return tiered:segments()[1].tier == "remote" and compacted:records()() == 2
        end)]]
    end)
  end)

  describe("leaves policy scripts that it cannot run", function()
    local path, store, scripted, compacted
    before_each(function()
      path = support.path()
      store = support.open(path)
      assert(store:policy("p", "return { segment = function() end }"))
      scripted = store:topic("scripted", { retention_ms = 1000, policy_script = "p" })
      compacted = store:topic("compacted",
        { cleanup_policy = "compact", policy_script = "p", min_cleanable_dirty_ratio = 0 })
      local plain = store:topic("plain", { retention_ms = 1000 })
      for _, topic in ipairs { scripted, compacted, plain } do
        for _ = 1, 3 do assert(topic:append("k", "v")) end
        assert(topic:roll())
      end
    end)

    local LEADER = [[
      assert(probe.call_plugin(plugin, "open_busy_store") == 0)
      local watcher = open { background = false }
      local plain, scripted = watcher:topic "plain", watcher:topic "scripted"
      local compacted = watcher:topic "compacted"
      eventually(plain, function()
        return plain:earliest() == 3 and compacted:stats().partitions[0].uncleanable
      end)
      assert(scripted:earliest() == 0)
    ]]

    it("to a process that can", function()
      succeeds(LEADER .. [[
        open { options = BUSY }
        eventually(plain, function()
          return scripted:earliest() == 3 and compacted:records()() == 2
        end)]], nil, (path:gsub("store$", "")))
    end)

    it("to a short-lived process, when that closes the store", function()
      succeeds(LEADER .. [[
        watcher:close()
        open():close()]], nil, (path:gsub("store$", "")))
      assert.equal(3, scripted:earliest())
      assert.equal(2, (compacted:records()()))
    end)
  end)
end)
