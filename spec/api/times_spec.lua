-- Durations without a unit, and times in seconds, in what only a local store has. See also
-- contract/times.lua.
local commands = require "commands"
local mistakes = require "sediment.base.mistakes"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"
local times = require "sediment.base.times"

local SECONDS = 1700000000

local function is_mistake(...)
  mistakes.note "an earlier mistake"
  local message = support.raised(...)
  assert.matches("a number needs a unit", message)
  assert.is_true(mistakes.is(message))
end

describe("a duration without a unit", function()
  after_each(support.cleanup)

  it("is a mistake in add, incr and expire", function()
    local store = support.open()
    for _, state in ipairs { assert(store:kv "kv"), assert(store:table "kv") } do
      assert(state:put("k", 1))
      is_mistake(state.add, state, "new", 1, { ttl = 60 })
      is_mistake(state.incr, state, "k", 1, { init = 0, ttl = 60 })
      is_mistake(state.expire, state, "k", "60")
      is_mistake(state.expire, state, "k", 0)
      is_mistake(store.transaction, store, function(tx) tx:expire(state, "k", 60) end)
      is_mistake(store.transaction, store, function(tx) tx:incr(state, "k", 1, { ttl = 60 }) end)
      assert.equal(math.huge, state:ttl "k")
    end
  end)

  it("is a mistake in a queue's retry, which keeps the lease", function()
    local topic, store = support.topic {}
    local queue = assert(store:queue("t", { group = "g" }))
    assert(topic:append(nil, "v"))
    local task = assert(queue:take())
    is_mistake(queue.retry, queue, task, { delay = 60 })
    assert(queue:retry(task, { delay = 0 }))
    assert(queue:take())
  end)

  it("is rejected on the short paths, which take any number of computed ones", function()
    local store = assert(sediment.open(support.path(), { background = false }))
    finally(function() store:close() end)
    local kv = assert(store:kv "kv")
    for i = 1, 300 do -- LuaJIT compiles the loop.
      local ms = i * 100000
      assert(kv:put("k", "v", { ttl = ms .. "ms" }))
      assert(kv:incr(i, 1, { init = 0, ttl = i * 100 .. "s" }))
      assert.near(ms - 10000, kv:ttl "k", 10000)
      assert.near(ms - 10000, kv:ttl(i), 10000)
      is_mistake(kv.put, kv, "k", "v", { ttl = ms })
      is_mistake(kv.incr, kv, i, 1, { init = 0, ttl = tostring(ms) })
    end
  end)
end)

describe("a time in seconds", function()
  after_each(support.cleanup)

  it("is rejected as the option now", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    for _, call in ipairs {
      { store.maintain, store }, { topic.compact, topic }, { topic.explain, topic },
    } do
      assert.matches("now: 1700000000 is in seconds",
        support.raised(call[1], call[2], { now = SECONDS }))
    end
  end)

  it("is rejected as the start of a job", function()
    local _, store = support.topic {}
    local script = { topics = { "t" }, group = "g", on_record = type }
    assert.matches("from: time: 1700000000 is in seconds",
      support.raised(store.job, store, script, { from = { time = SECONDS } }))
  end)

  it("does not keep a stored key from being renewed or dumped", function()
    local directory, store = commands.begin()
    local kv = assert(store:kv "kv")
    assert(store:topic("kv"):append("k", "v", { timestamp = times.exact(SECONDS) }))
    assert(kv:expire("k", "1h"))
    assert.matches("k.*v", (support.succeeded(scripts.sediment(directory, "dump", "kv",
      "--store=store", "--at=1970-01-21"))))
  end)

  it("makes a dead letter when an exactly-once job writes it", function()
    local _, store = commands.begin()
    local out = assert(store:topic("out", {}))
    commands.fill(1)
    assert(store:topic("t"):append("k", "v", { timestamp = times.exact(SECONDS) }))
    commands.write [[local out
      return { topics = { "t" }, exactly_once = true, dead_letter = "bad",
        init = function(_, store) out = store:topic "out" end,
        on_record = function(r)
          assert(out:append(r.key, r.value, { timestamp = r.timestamp }))
        end }]]
    commands.run "-q"
    assert.equal(1, #support.collect(out:records()))
    assert.equal(1, #support.collect(store:topic("bad"):records()))
  end)
end)
