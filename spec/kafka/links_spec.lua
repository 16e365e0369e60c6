-- Mirrors and following tables behind slow and idle links. spec/kafka/mirroring runs this.
local core = require "sediment.core"
local loops = require "hosts.loops"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"
local support = require "support"

local MIB, PATIENCE_MS, WINDOW_MS, IDLE_BYTES_PER_MS = 1024 * 1024, 180000, 3000, 2
local CONFIG = { cleanup_policy = "compact", max_message_bytes = 2 * MIB }

describe("behind a link,", function()
  if not loops.load_luv() then return pending "needs luv" end
  local loop, open

  before_each(function()
    support.now = sediment.now()
    loop, open = loops.luv(), {}
  end)

  after_each(function()
    real.close_all()
    relay.close_all()
    support.cleanup()
  end)

  local function keep(object, message)
    table.insert(open, 1, (assert(object, message)))
    return object
  end

  -- Runs named functions side by side, since they mostly wait.
  local function run(tasks)
    local failures, left = {}, 0
    for title, task in pairs(tasks) do
      left = left + 1
      loop.spawn(function()
        local ok, raised = pcall(task)
        if not ok then failures[title] = tostring(raised) end
        left = left - 1
        for _, object in ipairs(left == 0 and open or {}) do object:close() end
      end)
    end
    loop.run()
    assert.same({}, failures)
  end

  local function eventually(what, f)
    local until_ms = core.monotonic_ms() + PATIENCE_MS
    while not f() do
      if core.monotonic_ms() > until_ms then error(what .. " has not happened") end
      loop.sleep(20)
    end
  end

  local function becomes_idle(link)
    link:throttle(nil)
    eventually("idling", function()
      local began_ms, before = core.monotonic_ms(), link:counts()
      loop.sleep(WINDOW_MS)
      local after = link:counts()
      local bytes = after.up + after.down - before.up - before.down
      return bytes < IDLE_BYTES_PER_MS * (core.monotonic_ms() - began_ms)
    end)
  end

  local PAST = os.time() * 1000 - 60000

  local function has_topic_ids()
    return require("sediment.kafka.core").topic_id((real.topic_of())) and true
  end

  local function follow(link, name, is_shared)
    local store = keep(sediment.open(link.path, { scheduler = "luv", state_dir = support.path() }))
    return keep(store:table(name, { follow = true, shared = is_shared }))
  end

  it("a record of 1 MiB arrives at 1 Mbit/s, and idling then takes under 2 kB/s", function()
    local value, topic, store, name = ("x"):rep(MIB), real.topic_of(CONFIG)
    local empty, _, later = real.topic_of(CONFIG)
    assert(topic:append("k", value))
    local edge = support.open(support.path())
    local outgoing, incoming = assert(edge:topic("t", CONFIG)), assert(edge:topic(name, CONFIG))
    local function slow()
      local link = relay.start()
      link:throttle(relay.MBIT)
      return link
    end
    local function mirror(link, options)
      options.scheduler = "luv"
      local running = keep(sediment.mirror(options))
      if options.source == edge then -- Other specs have left a history, which it reads first.
        assert(running:wait(PATIENCE_MS))
        link:throttle(relay.MBIT)
        assert(outgoing:append("k", value))
      end
      eventually("the transfer", function() return running:stats().records == 1 end)
      link:throttle(nil)
      assert(running:wait(PATIENCE_MS))
      becomes_idle(link)
    end
    local function table_of(link, is_shared)
      local state = follow(link, later, is_shared)
      if is_shared then assert(empty:append("k", value)) end
      eventually("the update", function() return state:get "k" == value end)
      becomes_idle(link)
    end
    local up, down, memory, shared, copy = relay.start(), slow(), slow(), slow(), real.fresh()
    run {
      up = function()
        mirror(up, { source = edge, topic = "t", target = up.path, target_topic = copy })
      end,
      down = function() mirror(down, { source = down.path, topic = name, target = edge }) end,
      memory = function() table_of(memory, false) end,
      shared = function() table_of(shared, true) end,
    }
    assert.is_true(value == select(3, assert(store:topic(copy)):records {}()))
    assert.is_true(value == select(3, incoming:records {}()))
  end)

  it("an idle table notices records, deletions, partitions and a recreated topic", function()
    local changes = {
      record = function(topic) return topic:append("k", "new"), "new" end,
      deletion = function(topic) return topic:delete_records(1), nil end,
      partition = function(topic)
        assert(topic:alter { partitions = 2 })
        return topic:append("k", "new", { partition = 1 }), "new"
      end,
      recreation = function(_, store, name)
        assert(store:delete_topic(name))
        return assert(store:topic(name, {})):append("k", "new"), "new"
      end,
    }
    -- Only the id tells this topic from the old one.
    changes.refill = has_topic_ids() and function(_, store, name)
      assert(store:delete_topic(name))
      return assert(store:topic(name, {})):append("k", "new", { timestamp = PAST }), "new"
    end or nil
    local tasks = {}
    for title, change in pairs(changes) do
      local link, topic, store, name = relay.start(), real.topic_of()
      assert(topic:append("k", "old", { timestamp = PAST }))
      tasks[title] = function()
        local states = { follow(link, name, false), follow(link, name, true) }
        eventually("resting", function()
          return states[1].verified_ms == math.huge and states[2].verified_ms == math.huge
        end)
        link:stall() -- The tables must not see the topic in between.
        local done, expected = change(topic, store, name)
        link:restore()
        assert(done)
        eventually(title, function()
          return states[1]:get "k" == expected and states[2]:get "k" == expected
        end)
      end
    end
    run(tasks)
  end)

  -- Returns once a whole window has passed without a fetch.
  local function stops_fetching(link)
    for _ = 1, 20 do
      local before = link:counts().requests[relay.FETCH]
      loop.sleep(500)
      if link:counts().requests[relay.FETCH] == before then return end
    end
    error "a finished reader keeps fetching"
  end

  it("a finished reader stops fetching without the garbage collector", function()
    local link, topic, _, name = relay.start(), real.topic_of()
    for i = 1, 2000 do assert(topic:append_async("k" .. i, "v")) end
    assert(topic:flush())
    run {
      function()
        local options = { scheduler = "luv", state_dir = support.path() }
        local store = keep(sediment.open(link.path, options))
        for _, is_shared in ipairs { true, false } do
          assert.equal(2000, keep(store:table(name, { shared = is_shared })):count())
          stops_fetching(link)
        end
        local iterator = assert(store:topic(name)):records { follow = true, timeout_ms = 50 }
        while iterator() do end
        stops_fetching(link)
        assert(topic:append("last", "v"))
        assert.equal(2000, (iterator()))
      end,
    }
  end)

  it("waits and watchers idle under 2 kB/s, and still notice every change", function()
    local function waiting(state) return function() state:wait(PATIENCE_MS) end end
    local function watching(state)
      local watcher = state:watch()
      return function() watcher:poll(PATIENCE_MS) end
    end
    local function recreate(_, store, name)
      assert(store:delete_topic(name))
      return assert(store:topic(name, {})):append("k", "new")
    end
    local function append(topic) return topic:append("k", "new") end
    local function grow(topic)
      assert(topic:alter { partitions = 2 })
      return topic:append("k", "new", { partition = 1 })
    end
    local tasks = {}
    for i, case in ipairs {
      { waiting, {}, grow }, { waiting, { shared = true }, recreate },
      { watching, {}, recreate }, { watching, { shared = true }, append },
      { watching, { follow = true }, append },
    } do
      local link, topic, store, name = relay.start(), real.topic_of()
      assert(topic:append("k", ("x"):rep(20000)))
      tasks[i] = function()
        local options = { scheduler = "luv", state_dir = support.path() }
        local state = keep(keep(sediment.open(link.path, options)):table(name, case[2]))
        local step, is_done = case[1](state), false
        loop.spawn(function()
          while not state.closed and state:get "k" ~= "new" do step() end
          is_done = true
        end)
        becomes_idle(link)
        link:stall() -- The table must not see the topic in between.
        local done = case[3](topic, store, name)
        link:restore()
        assert(done)
        eventually("the change", function() return is_done end)
      end
    end
    run(tasks)
  end)

  it("a following table outlasts a fetch that is longer than timeout_ms", function()
    local link, topic, _, name = relay.start(), real.topic_of(CONFIG)
    local value = ("x"):rep(2.5 * relay.MBIT)
    run {
      function()
        local scheduler = { scheduler = "luv", timeout_ms = 1000 }
        local state = keep(keep(sediment.open(link.path, scheduler)):table(name, { follow = true }))
        link:throttle(relay.MBIT)
        assert(topic:append("k", value))
        eventually("a longer fetch", function()
          return state.fetch_timeout and state.fetch_timeout:is_in_use()
        end)
        link:stall()
        assert.equal("timeout", (select(3, state:update())))
        link:restore()
        eventually("the update", function() return state:get "k" == value end)
      end,
    }
  end)
end)
