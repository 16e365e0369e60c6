-- core.events: the descriptor that event loops wait on, with real second processes.
local core = require "sediment.core"
local sandbox = require "deployment.sandbox"
local sediment = require "sediment"
local support = require "support"

-- Defines readable(e) and fires(e). It is text, because other processes need it too.
local HELPERS = [[
local function readable(e)
  local f = assert(io.open("/proc/self/fdinfo/" .. e:fd()))
  local count = f:read("*a"):match "eventfd%-count: *(%x+)"
  f:close()
  return count ~= "0"
end
local function fires(e)
  for _ = 1, 2000 do
    if readable(e) then return true end
    os.execute "sleep 0.01"
  end
  return false
end
]]
local readable, fires = assert(load(HELPERS .. "return readable, fires"))()

local WRITER = [[
local store = assert(require("sediment").open(arg[1], { background = false }))
local topic = assert(store:topic "t")
]]

for _, readonly in ipairs { false, true } do
  describe("events of a store with readonly = " .. tostring(readonly), function()
    local path, store, topic, e

    local function open(config)
      local writer
      path, writer = support.begin(config)
      writer:close()
      store = support.open(path, { readonly = readonly })
      topic, e = assert(store:topic "t"), assert(core.events())
    end

    after_each(function()
      e:close()
      support.cleanup()
    end)

    local function rearm(partition)
      e:drain()
      assert.is_true(e:arm(topic, partition))
    end

    local function write(program)
      assert.equal("status 0\n", support.start(path, WRITER .. program):read "*a")
    end

    it("report each kind of change by a writer that starts later", function()
      open { cleanup_policy = "compact,delete" }
      for _, program in ipairs {
        [[assert(topic:append("k", "v"))]],
        [[assert(topic:append_batch { { key = "k", value = "v" } })]],
        [[assert(topic:append_async("k", "v"):wait())]],
        [[assert(store:table("t"):put("k", "v"))]],
        [[assert(topic:delete_records(2))]],
        [[assert(store:topic("t", { partitions = 2 }))]],
        [[assert(store:delete_topic "t") assert(store:topic("t", {}))]],
      } do
        rearm(0)
        write(program .. " store:close()")
        assert.is_true(fires(e), program)
      end
      e:drain()
      assert.is_false(e:arm(topic))
      topic = assert(store:topic "t")
      rearm()
      write [[assert(topic:append("k", "v"))]]
      assert.is_true(fires(e))
    end)

    it("report an import into an armed partition", function()
      open {}
      rearm(0)
      write(("assert(store:import('t', %q))"):format((support.kafka_directory "transactions")))
      assert.is_true(fires(e))
      assert.is_true(topic:latest() > 0)
    end)

    it("follow a compiled loop to its last record, across killed writers", function()
      open {}
      for round = 1, 3 do
        rearm()
        local pipe, pid = support.start(path, WRITER .. [[
          for _ = 1, 20000 do topic:append("k", "v") end
          topic:wait(2 ^ 40, 60000)]])
        while topic:latest() ~= round * 20000 do
          assert.is_true(fires(e))
          rearm()
        end
        os.execute("kill -9 " .. pid)
        pipe:read "*a"
      end
    end)

    it("leave the thread asleep while 256 partitions are idle and armed again", function()
      open { partitions = 256 }
      write "" -- leaves control pages behind, as a running writer has
      local function switches()
        local command = "cat /proc/$PPID/task/*/status | awk '/^Pid/ { main = $2 == '$PPID' }"
          .. " /^voluntary/ && !main { n += $2 } END { print n }'"
        local pipe = assert(io.popen(command))
        local count = pipe:read "*n"
        pipe:close()
        return count
      end
      rearm()
      os.execute "sleep 0.6" -- A read-only store polls until writers must have noticed it.
      local before, began = switches(), core.monotonic_ms()
      for _ = 1, 20 do
        e:drain()
        for p = 0, 255 do assert(e:arm(topic, p)) end
        os.execute "sleep 0.01"
      end
      assert.is_true(switches() - before <= 5 + (core.monotonic_ms() - began) / 250)
      assert.is_false(readable(e))
    end)

    it("report the close of the store, and decline what is closed", function()
      open {}
      assert.is_false(e:arm(topic, 1) or e:arm(topic, -1))
      rearm()
      store:close()
      assert.is_true(readable(e))
      assert.is_false(e:arm(topic) or e:arm(store))
      e:close()
      e:notify()
      e:drain()
      assert.matches("use after close", support.raised(e.fd, e))
    end)
  end)
end

describe("events", function()
  after_each(support.cleanup)

  it("serve several stores, and report completed flushes", function()
    local e, a, b, store = core.events(), support.topic {}, support.topic {}
    for _, change in ipairs {
      function() a:append("k", "v") end,
      function() b:append("k", "v") end,
      function() core.flush_begin(b, 0) end,
      function() e:notify() end,
    } do
      e:drain()
      assert.is_true(e:arm(a) and e:arm(b, 0) and e:arm(store))
      assert.is_false(readable(e))
      change()
      assert.is_true(fires(e))
    end
    e:close()
  end)

  it("report a store that is collected, and remove their socket when they are", function()
    local e, path = core.events(), support.path()
    local address = assert(core.events():address())
    assert.is_true(e:arm(sediment.open(path, { background = false }):topic("t", {})))
    for _ = 1, 3 do collectgarbage() end
    assert.is_true(readable(e))
    assert.is_nil((io.open((address:gsub("/[^/]*$", "")))))
    e:close()
  end)

  local privileged = sandbox.privileged and it or pending

  privileged("wake another user who cannot write, also without control pages", function()
    local box = sandbox.new()
    box:lua [[local store = open() store:topic("t", {}) store:close()]]
    box:sh "find store -name sediment.control -delete; chmod -R a+rX,go-w ."
    local reader = sandbox.command(HELPERS .. [[
      local topic, e = open({ readonly = true }):topic "t", require("sediment.core").events()
      for n = 1, 3 do
        e:drain()
        assert(e:arm(topic))
        print("armed")
        io.flush()
        while topic:latest() ~= n do
          assert(fires(e))
          e:drain()
          assert(e:arm(topic))
        end
      end]])
    local writer = sandbox.command [[print((open():topic("t"):append("k", "v")))]]
    local script = "(%s %s 2>&1) | while read -r line; do echo $line; %s; done"
    assert.equal("armed\n0\narmed\n1\narmed\n2",
      box:sh(script:format(sandbox.user(61001), reader, writer)))
  end)

  privileged("decline without threads, where flushes and tier reads are done in place", function()
    local box = sandbox.new()
    box:sh "chown 61001 ."
    assert.equal("false\ttrue\t2\t1\na b", box:lua([[
      local core = require "sediment.core"
      local store = assert(open { options = { ["remote.storage.url"] = "file://]]
      .. box.directory .. [[/tier" } })
      local topic, e = store:topic("t", {}), core.events()
      topic:append_batch { { value = "a" }, { value = "b" } }
      local armed, flushes = e:arm(topic), e:arm(store)
      local durable = core.flush_poll(topic, 0, assert(core.flush_begin(topic, 0, 1)))
      print(armed, flushes, durable, topic:earliest())
      topic = store:topic("u", { remote_storage_enable = true, local_retention_bytes = 0 })
      topic:append_batch { { value = "a" }, { value = "b" } }
      assert(topic:roll() and store:maintain() and store:maintain())
      assert(not io.open "store/u-0/00000000000000000000.log")
      core.never_wait_for_tier(store)
      print(values(topic))]], sandbox.user(61001) .. " prlimit --nproc=0"))
  end)
end)
