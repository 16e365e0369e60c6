-- Shared tables of a cluster's topics, against a real broker.
local contents = require("state").contents
local real = require "kafka.real"
local sediment = require "sediment"
local support = require "support"

describe("a cluster's shared table", function()
  local dir, store, topic, name, now
  local CONFIG = { cleanup_policy = "compact,delete", delete_retention_ms = 60000 }

  local function open(from) return assert((from or store):table(name, { shared = true })) end

  before_each(function()
    now, dir, name = os.time() * 1000, support.path(), real.fresh()
    store = assert(sediment.open(real.PATH, { state_dir = dir, clock = function() return now end }))
    topic = assert(store:topic(name, CONFIG))
    assert(topic:append_batch { { key = "a", value = "1" }, { key = "b", value = "1" } })
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  it("is fetched by one of four processes", function()
    for i = 1, 20000 do assert(topic:append_async(i, "v")) end
    assert(topic:flush())
    local pipes, fetched = {}, 0
    for i = 1, 4 do
      pipes[i] = support.launch(dir .. i .. ".lua", [[
        local store = assert(require("sediment").open(arg[1], { state_dir = arg[2] }))
        local methods, fetched = debug.getregistry()["sediment.map"].__index, 0
        local apply = methods.apply
        function methods.apply(...) fetched = fetched + 1 return apply(...) end
        print(assert(store:table(arg[3], { shared = true })):count(), fetched)]],
        real.PATH, dir, name)
    end
    for _, pipe in ipairs(pipes) do
      local output = pipe:read "*a"
      fetched = fetched + assert(output:match "^20002\t(%d+)\nstatus 0", output)
    end
    assert.is_true(fetched >= 20002 and fetched < 21000, fetched)
  end)

  it("hides a batch whose fetching process was killed, until another has fetched it", function()
    local state = open()
    assert(topic:append_batch { { key = "a", value = "2" }, { key = "b", value = "2" } })
    local output = support.launch(dir .. "killed.lua", [[
      local store = assert(require("sediment").open(arg[1], { state_dir = arg[2] }))
      local methods = debug.getregistry()["sediment.map"].__index
      local apply = methods.apply
      function methods.apply(map, wait, build, p, offset, ...)
        if offset == 3 then os.exit(9) end
        return apply(map, wait, build, p, offset, ...)
      end
      store:table(arg[3], { shared = true })]], real.PATH, dir, name):read "*a"
    assert.matches("status 9", output)
    assert.equal(3, (state.map:position(0, true)))
    assert.same({ "a=1 b=1", 2 }, { contents(state), state:offset() })
    assert(state:update())
    assert.same({ "a=2 b=2", 4 }, { contents(state), state:offset() })
  end)

  it("is rebuilt after delete.retention.ms only if there are unread records", function()
    local state = open()
    now = now + 60000
    assert.same({ 0 }, { state:update(), state:stats().note_code })
    now = now + 60000
    assert(state:delete "a")
    assert.same({ "b=1", "resync" }, { contents(state), state:stats().note_code })
  end)

  it("is converted to an ordered one, which skips expired keys and outlives its topic", function()
    local keys, plain = require("ordered").keys, open()
    local state = assert(store:table(name, { shared = true, ordered = true }))
    assert(plain:put("ab", "1", { ttl = "1s" }))
    assert.equal("b ab a", keys(state:range { reverse = true }))
    now = now + 1000
    assert.same({ "a b", "b" }, { keys(state:range { limit = 2 }), (state:ceiling "aa") })
    assert(store:delete_topic(name))
    topic = assert(store:topic(name, CONFIG))
    for _, key in ipairs { "z", "x", "y", "w" } do assert(topic:append(key, "2")) end
    assert(open())
    assert.equal("w x y z", keys(state:range()))
  end)

  it("reports its changes, across rewrites, rebuilds and a recreated topic", function()
    local copy, calls = {}, 0
    local state = assert(store:table(name, {
      shared = true, on_change = function(key, value) copy[key], calls = value, calls + 1 end,
    }))
    local watcher = state:watch { prefix = "a" }
    for i = 1, 500 do assert(topic:append_async(i, "v")) end
    for i = 1, 500 do assert(topic:append_async(i, nil)) end
    assert(topic:flush() and state:update())
    assert.same({ { a = "1", b = "1" }, 1002 }, { copy, calls })
    now = now + 120000
    assert(topic:append("a", nil) and state:update())
    assert.same({ { b = "1" }, "a" }, { copy, (watcher:poll(0)) })
    assert(store:delete_topic(name))
    topic = assert(store:topic(name, CONFIG))
    assert(topic:append("c", "1"))
    repeat until state:update() and state:get "c"
    assert.same({ c = "1" }, copy)
  end)

  it("is reused after a reboot", function()
    open():close()
    assert(store:close())
    local page = assert(io.open(dir .. "/sediment.control", "r+b"))
    assert(page:seek("set", 16) and page:write "an earlier boot." and page:close())
    store = assert(sediment.open(real.PATH, { state_dir = dir, clock = function() return now end }))
    local state = open()
    assert.same({ "a=1 b=1", "shared" }, { contents(state), state:stats().origin })
  end)

  it("follows the log start", function()
    local state = open()
    assert(topic:delete_records(1))
    assert.same({ 1, "b=1" }, { state:update(), contents(state) })
  end)

  it("is rebuilt for a recreated topic", function()
    open():close()
    assert(store:delete_topic(name))
    topic = assert(store:topic(name, CONFIG))
    for _, key in ipairs { "x", "y", "z" } do assert(topic:append(key, "2")) end
    assert.equal("x=2 y=2 z=2", contents(open()))
  end)

  for _, count in ipairs { 20, 21 } do
    it("is rebuilt after a reload of " .. count .. " rows with the same last ones", function()
      local function load(value, rows)
        assert(store:delete_topic(name))
        topic = assert(store:topic(name, CONFIG))
        for i = 1, rows do
          assert(topic:append("k" .. i, i < 18 and value or "same", { timestamp = now }))
        end
      end
      load("old", 20)
      assert(topic:append("k1", "later", { timestamp = now }))
      open():close()
      local state = open()
      assert.equal("shared", state:stats().origin)
      state:close()
      load("new", 20)
      for _ = 20, count do assert(topic:append("k1", "later", { timestamp = now })) end
      assert.equal("new", open():get "k2")
    end)
  end

  it("and every other kind notice by its id a topic that differs in one row", function()
    if not require("sediment.kafka.core").topic_id(topic) then return pending "no topic ids" end
    local function load(value)
      assert(store:delete_topic(name))
      topic = assert(store:topic(name, { cleanup_policy = "compact" }))
      local rows = {}
      for i = 1, 400 do rows[i] = { key = i, value = i == 70 and value or "v", timestamp = now } end
      assert(topic:append_batch(rows))
    end
    load "old"
    open():close()
    assert(store:table(name, { snapshot = true })):close()
    local readonly = assert(sediment.open(real.PATH, { state_dir = dir, readonly = true }))
    local waiting, overlay = assert(store:table(name)), open(readonly)
    load "new"
    assert.equal("new", open(readonly):get(70)) -- beside the outdated file
    assert.equal("new", assert(store:table(name, { snapshot = true })):get(70))
    assert.equal("new", open():get(70))
    assert.equal("shared", open():stats().origin)
    assert(waiting:wait(60000) and overlay:update())
    assert.same({ "new", "new" }, { waiting:get(70), overlay:get(70) })
    readonly:close()
  end)

  it("is rebuilt if the topic is recreated between two updates", function()
    local state = open()
    assert(store:delete_topic(name))
    topic = assert(store:topic(name, CONFIG))
    for _, key in ipairs { "x", "y", "z" } do assert(topic:append(key, "2")) end
    assert(state:update())
    assert.same({ "x=2 y=2 z=2", "x=2 y=2 z=2" }, { contents(state), contents(open()) })
  end)

  it("serves a read-only store", function()
    local readonly = assert(sediment.open(real.PATH, { state_dir = dir, readonly = true }))
    local early = open(readonly)
    assert.equal("a=1 b=1", contents(early))
    open()
    assert(topic:append("a", nil))
    assert(early:update())
    assert.same({ "b=1", "shared" }, { contents(early), early:stats().origin })
    readonly:close()
  end)
end)
