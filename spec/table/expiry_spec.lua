-- Deadlines: how they are written, and that every read hides an expired key.
local of = require "state"
local sediment = require "sediment"
local support = require "support"

local contents, raised = of.contents, support.raised

local KINDS = {
  memory = {}, shared = { shared = true }, decoded = { decode = tostring },
  ["shared and decoded"] = { shared = true, decode = tostring }, snapshot = { snapshot = true },
}

local function deadline_at(topic, offset)
  local headers = support.collect(topic:records { from = offset })[1].headers
  local last = headers and headers[#headers]
  return last and last[1] == "sediment.expires" and tonumber(last[2]) - support.now or nil
end

describe("the option ttl", function()
  after_each(support.cleanup)

  it("adds a header, and leaves the value and the other headers alone", function()
    local topic = support.topic {}
    assert(topic:append("k", 5, { ttl = "1m 30s", headers = { { "h", 1 } } }))
    local record = support.collect(topic:records())[1]
    local deadline = ("%.0f"):format(support.now + 90000)
    assert.same({ "5", { { "h", "1" }, { "sediment.expires", deadline } } },
      { record.value, record.headers })
  end)

  it("takes durations, and false or math.huge for none", function()
    local topic = support.topic {}
    for _, case in ipairs { { "1ms", 1 }, { "0.2ms", 1 }, { "250.0ms", 250 },
      { "2 days", 172800000 }, { false }, { math.huge } } do
      assert.equal(case[2], deadline_at(topic, topic:append("k", "v", { ttl = case[1] })))
    end
  end)

  it("applies to a batch, to its records and to append_async", function()
    local topic = support.topic {}
    assert(topic:append_batch({
      { key = 1, value = 1, headers = { h = "x" } }, { key = 2, value = "v", ttl = "7ms" },
      { key = 3, ttl = false },
    }, { ttl = "5ms" }))
    assert(topic:append_async("k", "v", { ttl = "9ms" }):wait())
    assert.same({ 5, 7, nil, 9 }, {
      deadline_at(topic, 0), deadline_at(topic, 1), deadline_at(topic, 2), deadline_at(topic, 3),
    })
    assert.same({ "h", "x" }, support.collect(topic:records())[1].headers[1])
  end)

  it("rejects what is no lifetime, and changes nothing", function()
    local topic, store = support.topic {}
    local state = assert(store:table "t")
    for _, ttl in ipairs { 0, -1, 0 / 0, 1e300, "", "soon", "-5s", "1 month", "1s\0", true, {},
      "0ms", "1.ms", "999999999999999d", ("1"):rep(1e6) } do
      assert.matches("ttl: ", raised(topic.append, topic, "k", "v", { ttl = ttl }))
      assert.matches("ttl: ", raised(state.put, state, "k", "v", { ttl = ttl }))
      assert.matches("ttl: ", raised(state.add, state, "k", "v", { ttl = ttl }))
      assert.matches("ttl: ", raised(state.incr, state, "k", 1, { init = 0, ttl = ttl }))
      assert.matches("ttl: ", raised(state.expire, state, "k", ttl))
    end
    assert.matches("ttl: ", raised(state.expire, state, "k"))
    assert.matches("a key and a value", raised(topic.append, topic, nil, "v", { ttl = "1ms" }))
    assert.matches("a key and a value", raised(topic.append, topic, "k", nil, { ttl = "1ms" }))
    assert.matches("unknown option", raised(state.delete, state, "k", { ttl = "1ms" }))
    assert.same({ 0, false }, { topic:latest(), topic:config()["key.expiry"] })
  end)
end)

for kind, options in pairs(KINDS) do
  describe("a table (" .. kind .. ") with deadlines", function()
    local path, store, topic, state
    before_each(function()
      path, store, topic = of.begin()
      state = assert(store:table("t", options))
    end)
    after_each(support.cleanup)

    it("hides a key from its deadline on, in every handle", function()
      assert(state:put("a", "1", { ttl = "100ms" }))
      assert(state:put("b", "2"))
      assert(topic:append("c", "3", { ttl = "100ms" }))
      local readonly = assert(support.open(path, { readonly = true }):table("t", options))
      assert(state:update() and assert(store:table("t", options)):close())
      local views = { state, readonly, assert(store:table("t", options)) }
      support.now = support.now + 99
      for _, view in ipairs(views) do
        assert.same({ "1", 1, math.huge }, { view:get "a", view:ttl "c", view:ttl "b" })
      end
      views[4] = assert(store:table("t", options))
      support.now = support.now + 1
      for _, view in ipairs(views) do
        assert.same({}, { view:get "a", view:entry "c", view:record "a", view:ttl "a" })
        assert.equal("b=2", contents(view))
      end
    end)

    it("takes the deadline from the latest record alone", function()
      assert(state:put("a", "1", { ttl = "10ms" }) and state:put("a", "2"))
      assert(state:put("b", "1") and state:put("b", "1", { ttl = "10ms" }))
      assert(state:put("c", "1", { ttl = "10ms" }) and state:delete "c" and state:put("c", "2"))
      support.now = support.now + 10
      assert.equal("a=2 c=2", contents(state))
    end)

    it("ignores a malformed header", function()
      for i, text in ipairs { "", "-1", "1.5", "1e3", " 1", ("9"):rep(30), false } do
        assert(topic:append(i, "v", { headers = { { "sediment.expires", text or nil } } }))
        assert(state:update())
        assert.equal(math.huge, state:ttl(i))
      end
    end)

    it("counts an expired key as absent in conditions", function()
      local offset = state:put("a", "1", { ttl = "10ms" })
      support.now = support.now + 10
      assert.equal("conflict", select(3, state:put("a", "2", { if_offset = offset })))
      assert(state:put("a", "2", { if_offset = false, ttl = "5ms" }))
      assert.equal(5, state:ttl "a")
    end)

    it("keeps the deadline of each partition's record", function()
      assert(topic:alter { partitions = 2, cleanup_policy = "compact,delete" })
      assert(topic:append("a", "old", { partition = 0, ttl = "50ms", timestamp = support.now - 1 }))
      assert(topic:append("a", "new", { partition = 1, ttl = "10ms" }))
      assert(state:update())
      support.now = support.now + 10
      assert.is_nil(state:get "a")
      assert(topic:delete_records(1, 1) and state:update())
      assert.same({ "old", 40 }, { state:get "a", state:ttl "a" })
    end)

    it("uses the real clock without an injected one", function()
      local real = assert(sediment.open(support.path(), { background = false }))
      assert(real:topic("t", {}))
      state = assert(real:table("t", options))
      assert(state:put("short", "1", { ttl = "1ms" }) and state:put("long", "1", { ttl = "1d" }))
      local deadline = sediment.now() + 1
      repeat until sediment.now() >= deadline
      for _ = 1, 200 do assert.same({ nil, "1" }, { state:get "short", state:get "long" }) end
      assert(state:close() and real:close())
    end)
  end)
end

describe("deadlines", function()
  local store, topic
  before_each(function() store, topic = select(2, of.begin()) end)
  after_each(support.cleanup)

  it("hide keys from an index", function()
    local state = assert(store:table("t", { index = { by = function() return 1 end } }))
    assert(state:put("a", "1", { ttl = "1ms" }) and state:put("b", "1"))
    support.now = support.now + 1
    local found = {}
    for key in state:lookup("by", 1) do found[#found + 1] = key end
    assert.same({ "b" }, found)
  end)

  it("pass through several snapshots, however their keys are loaded", function()
    for i = 1, 3 do assert(topic:append(i, "v", { ttl = 10 * i .. "ms" })) end
    for _, touch in ipairs { function() end, contents, function(t) t:get(1) end } do
      local state = assert(store:table("t", { snapshot = true }))
      touch(state)
      assert(state:put("other", "v") and state:close())
    end
    support.now = support.now + 20
    for _, on_change in ipairs { false, function() end } do
      local state = assert(store:table("t", { snapshot = true, on_change = on_change or nil }))
      assert.same({ "snapshot", "3=v other=v" }, { state:stats().origin, contents(state) })
      assert.equal(10, state:ttl(3))
    end
  end)

  it("count at the time of a past state, before and after the sweep", function()
    local began = support.now
    assert(topic:alter { min_compaction_lag_ms = "1d" })
    assert(topic:append("a", "1", { ttl = "10ms" }))
    support.now = began + 100
    for _ = 1, 2 do
      assert.equal("a=1", contents(assert(store:table("t", { at = { time = began + 9 } }))))
      assert.equal("", contents(assert(store:table("t", { at = { time = began + 10 } }))))
      assert(store:maintain())
    end
  end)
end)
