-- The short paths of a shared table's put and incr, on the system clock, which they need on LuaJIT.
-- A table in memory has no short paths, so it is the oracle.
local Random = require "lifecycle.random"
local of = require "state"
local sediment = require "sediment"
local support = require "support"

local VALUES = {
  "0", "-0", "007", "-12", "-", "", "1.5", "1e3", "five", "999999999999999", "-999999999999999",
  "9007199254740990", ("x"):rep(300), ("x"):rep(20000),
}
local STEPS = { 1, 1, 1, -3, 0, 2.0, 0.5, 999999999999999, 1e15, 2 ^ 53 }
local OPTIONS = { {}, { init = 0 }, { init = -7, ttl = "1d" }, { init = 0.5 }, { init = 1e15 } }

local function headers_of(topic)
  local counts = {}
  for _, _, _, _, headers in topic:records() do counts[#counts + 1] = headers and #headers or 0 end
  return counts
end

describe("a shared table on the system clock", function()
  local path, store, topic, state

  before_each(function()
    path = support.path()
    store = assert(sediment.open(path, { background = false }))
    topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    state = assert(store:table("t", { shared = true }))
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  it("returns and logs what a table in memory does", function()
    local twin = assert(store:topic("twin", { cleanup_policy = "compact" }))
    local oracle, random = assert(store:table "twin"), Random.new(36)
    for _ = 1, 6000 do
      local key, value, choice = "k" .. random:int(1, 12), random:pick(VALUES), random:int(1, 10)
      local step, options = random:pick(STEPS), OPTIONS[random:int(1, #OPTIONS + 1)]
      local function call(each, its_topic)
        if choice <= 2 then return each:put(key, value) end
        if choice == 3 then return each:delete(key) end
        if choice == 4 then return its_topic:append(key, value) end
        local sum, _, code = each:incr(key, step, options)
        return tostring(sum), code, each:get(key), each:ttl(key) == math.huge
      end
      assert.same({ call(oracle, twin) }, { call(state, topic) })
    end
    assert(state:update() and oracle:update())
    assert.equal(support.words(twin:records()), support.words(topic:records()))
    assert.same(headers_of(twin), headers_of(topic))
    assert.equal(of.contents(oracle), of.contents(state))
    assert.equal(topic:latest(), state:stats().changes)
  end)

  it("gives a put the deadline of its ttl, in each form", function()
    local TTLS = { ["60000.5ms"] = 60001, ["1m"] = 60000, ["2h"] = 7200000, ["1m 1s"] = 61000 }
    for _ = 1, 100 do -- LuaJIT compiles the loop.
      for ttl, ms in pairs(TTLS) do
        local offset = assert(state:put("k", "v", { ttl = ttl }))
        local _, _, _, timestamp, headers = topic:records { from = offset }()
        assert.same({ { "sediment.expires", ("%.0f"):format(timestamp + ms) } }, headers)
        assert.is_true(state:ttl "k" <= ms and state:ttl "k" > ms - 30000)
      end
    end
    assert.is_true(topic:config()["key.expiry"])
    for _, forever in ipairs { false, math.huge } do
      assert(state:put("k", "v", { ttl = forever }))
      assert.equal(math.huge, state:ttl "k")
    end
    for _, wrong in ipairs { 0, -1, "soon", 2 ^ 60, true } do
      assert.matches("ttl: ", support.raised(state.put, state, "k", "v", { ttl = wrong }))
    end
  end)

  it("counts as a table in memory does when keys lie in several partitions", function()
    assert(store:close()) -- Ties between partitions need the same clock for both tables.
    path, store, topic = support.begin { cleanup_policy = "compact" }
    state = assert(store:table("t", { shared = true }))
    local twin = assert(store:topic("twin", { cleanup_policy = "compact" }))
    local oracle, random, count = assert(store:table "twin"), Random.new(52), 1
    local other = assert(store:table("t", { shared = true }))
    for i = 1, 2400 do
      local key, choice, p = "k" .. random:int(1, 40), random:int(1, 20), random:int(0, count - 1)
      if i % 800 == 1 then count = count * 3 end
      support.now = support.now + random:int(0, 1)
      local placed = { partition = p, timestamp = support.now + random:int(-50, 200) }
      local function call(each, its_topic)
        if i % 800 == 1 then return its_topic:alter { partitions = count } and true end
        if choice == 1 then return its_topic:append(key, "100", placed) and true end
        if choice == 2 then return its_topic:append(key, nil, placed) and true end
        if choice == 3 then return each:update() and each:delete(key) and true end
        if choice == 4 then
          return store:transaction(function(tx) return tx:incr(each, key, 7, { init = 0 }) end)
        end
        return each:incr(key, 1, { init = 0 })
      end
      assert.same({ call(oracle, twin) }, { call(i % 7 == 0 and other or state, topic) }, i)
    end
    assert(state:update() and oracle:update())
    assert.equal(of.contents(oracle), of.contents(state))
    assert.equal(of.contents(assert(store:table "t")), of.contents(state))
  end)

  it("restarts a counter whose record has left the log", function()
    assert(topic:alter { partitions = 5, cleanup_policy = "compact,delete" })
    for i = 1, 3 do assert.equal(i, state:incr("k", 1, { init = 0 })) end
    local p = state:record("k").partition
    assert(topic:delete_records(topic:latest(p), p))
    assert.equal(1, state:incr("k", 1, { init = 0 }))
  end)

  it("tries the short path of incr once, also with an injected clock", function()
    local core, has_ffi = require "sediment.core", require("sediment.topic.compiled").ffi
    local table_incr, calls = core.table_incr, 0
    core.table_incr = function(...)
      calls = calls + 1
      return table_incr(...)
    end
    local counting = dofile "lua/sediment/table/shared/direct_calls.lua"
    core.table_incr = table_incr
    -- Until a table has found a record, it awaits its formats, and the C calls decline writes.
    local function give_record(tbl) assert(tbl:put("other", "x") and tbl:get "other") end
    give_record(state)
    assert.is_false(counting.incr(state.map, false, "k", 0.5, { init = 0 }))
    assert.equal(has_ffi and 0 or 1, calls)
    local clocked = assert(select(2, support.begin {}):table("t", { shared = true }))
    give_record(clocked)
    calls = 0
    assert.equal(1, select(6, counting.incr(clocked.map, false, "k", 1, { init = 0 })))
    assert.equal(1, calls)
  end)

  it("follows partitions that another handle has added", function()
    for i = 1, 200 do assert(state:put("k" .. i, "1")) end
    assert(assert(store:topic "t"):alter { partitions = 3 })
    for i = 1, 400 do
      assert.equal(i <= 200 and 2 or 1, state:incr("k" .. i, 1, { init = 0 }))
      assert(state:put("p" .. i, "v"))
    end
    assert.is_true(topic:latest(2) > 0)
    assert.equal(of.contents(assert(store:table "t")), of.contents(state))
  end)

  it("keeps a key in its partition if put is the first to meet added ones", function()
    local twin = assert(store:topic("twin", { partitions = 3 }))
    local key = 0
    repeat key = key + 1 until select(2, assert(twin:append("k" .. key, ""))) > 0
    assert(state:put("k" .. key, "old"))
    assert(assert(store:topic "t"):alter { partitions = 3 })
    assert.same({ 1, 0 }, { state:put("k" .. key, "new") })
    assert.same({ 2, 0, 0 }, { topic:latest(0), topic:latest(1), topic:latest(2) })
  end)

  it("reports failures as the general path does", function()
    assert(topic:alter { max_message_bytes = 200 })
    assert(state:put("k", "1"))
    assert.equal("too_large", select(3, state:put("k", ("v"):rep(200))))
    assert.equal("too_large", select(3, state:incr(("k"):rep(200), 1, { init = 0 })))
    assert.same({ "1", 1 }, { state:get "k", topic:latest() })
    assert(store:delete_topic "t")
    assert(store:topic("t", { cleanup_policy = "compact" }))
    assert.equal("unknown_topic", select(3, state:put("k", "2")))
    assert.equal("unknown_topic", select(3, state:incr "k"))
    assert.equal(0, store:topic("t"):latest())
  end)

  it("loses no write of processes that contend", function()
    local WRITER = [[
      local store = assert(require("sediment").open(arg[1]))
      local state = assert(store:table("t", { shared = true }))
      for i = 1, 5000 do
        assert(state:put(arg[2], tostring(i)) and state:get(arg[2]) == tostring(i))
        assert(state:incr("sum", 1, { init = 0 }))
      end
      store:close()]]
    local pipes = {}
    for i = 1, 3 do pipes[i] = support.launch(path .. i .. ".lua", WRITER, path, "w" .. i) end
    for _, pipe in ipairs(pipes) do
      assert.matches("status 0", pipe:read "*a")
      pipe:close()
    end
    assert(state:update())
    assert.equal("sum=15000 w1=5000 w2=5000 w3=5000", of.contents(state))
  end)

  it("bounds the file of a small table that is overwritten all the time", function()
    local value, largest = ("v"):rep(100), 0
    for i = 1, 400000 do
      state:put("k" .. i % 100, value)
      if i % 1000 == 0 then largest = math.max(largest, state:stats().file_bytes) end
    end
    assert.equal(400000, topic:latest())
    assert.is_true(largest > 1e6 and largest < 4.5e6, largest)
  end)
end)
