-- A queue with `latest = true`.
local fixture = require "queue.fixture"
local running_keys = require "sediment.queue.take.running_keys"
local support = require "support"

local counts, drain, listed = fixture.counts, fixture.drain, fixture.listed
local changed, open, pass, take = fixture.changed, fixture.open, fixture.pass, fixture.take

describe("a queue with latest", function()
  local store, topic, kv, queue

  before_each(function()
    store, topic = fixture.begin { cleanup_policy = "compact" }
    kv, queue = assert(store:kv "t"), open { latest = true }
  end)
  after_each(fixture.cleanup)

  -- Puts each word under its first letter.
  local function put(words, options)
    for word in words:gmatch "%S+" do assert(kv:put(word:sub(1, 1), word, options)) end
  end

  it("offers only each key's latest record, and no tombstone", function()
    put "a1 b1 a2 c1"
    assert(kv:delete "b")
    assert.equal("a2:ready c1:ready", listed(queue))
    assert.same({ "a2 c1", "" }, { drain(queue, 10), counts(queue) })
  end)

  it("lets a record supersede one with the same value", function()
    put "a1"
    put("a1", { delay = "5s" })
    assert.equal("", drain(queue))
    pass(5000)
    assert.same({ "a1", "" }, { drain(queue), counts(queue) })
  end)

  it("does not lease a record whose key is written during the take", function()
    local has, other = running_keys.has, assert(support.open(fixture.path):kv "t")
    finally(function() running_keys.has = has end)
    function running_keys.has(...)
      running_keys.has = has
      assert(other:put("a", "a2"))
      return has(...)
    end
    put "a1"
    assert.equal("a2", drain(queue))
  end)

  it("moves and cancels a delayed task, and keeps few of its copies", function()
    for i = 1, 200 do
      put(("a%d b%d"):format(i, i), { delay = "5s" })
      assert.equal("", drain(queue))
      pass(1000)
    end
    assert(kv:delete "b")
    assert.equal("a200:delayed", listed(queue))
    assert.is_true(queue:stats().delayed <= 4)
    pass(4000)
    assert.same({ "a200", "" }, { drain(queue), counts(queue) })
  end)

  it("runs one task of a key at a time, until its lease ends", function()
    put "a1"
    local first, other = take(queue), open({}, support.open(fixture.path))
    put "a2 b1"
    assert.equal("b1", drain(other))
    assert(queue:extend(first) and store:topic("t.g.state"):roll())
    assert(store:topic("t.g.state"):compact { force = true })
    pass(250)
    assert.equal("", drain(other))
    assert(queue:ack(first))
    pass(250)
    assert.equal("a2", fixture.values(take(other)))
    put "a3"
    assert.equal("", drain(queue))
    pass(30000)
    assert.same({ "a3", "" }, { drain(queue), counts(queue) })
  end)

  it("gives a new record all attempts, and does not let it wait for a retry or a letter", function()
    put "a1 b1"
    assert(queue:retry(take(queue), { delay = "1h" }) and queue:reject(take(queue)))
    put "a2 b2"
    assert.equal("b1:dead a2:ready b2:ready", listed(queue))
    assert.equal(1, take(queue).attempt)
    assert.equal("", changed(queue:run { state = "dead" }))
    pass(3600000)
    assert.same({ "a2 b2", "" }, { drain(queue), counts(queue) })
  end)

  it("lets no superseded retry fill max_pending", function()
    queue = open { max_pending = 2 }
    put "a1 b1 c1"
    for _ = 1, 2 do assert(queue:retry(take(queue), { delay = "1h" })) end
    assert.equal("", drain(queue))
    put "a2"
    assert.same({ "c1 a2", "waiting=1" }, { drain(queue), counts(queue) })
  end)

  it("retains a waiting batch until all its records are superseded", function()
    queue = open { max_pending = 1 }
    put "a1 b1"
    assert(queue:retry(take(queue, 2), { delay = "1h" }))
    put "a2"
    assert.same({ "", "b1:waiting a2:ready" }, { drain(queue), listed(queue) })
    put "b2"
    assert.equal("a2 b2", drain(queue))
  end)

  it("lets a slow run finish a retry only if that is not superseded", function()
    local codes = {}
    put "a1 b1"
    assert(queue:work(function(task)
      assert(queue:extend(task, 0) and queue:retry(take(queue), { delay = "1h" }))
      if task.records[1].value == "b1" then
        put "b2"
        assert.equal("b2", drain(queue))
      end
      codes[#codes + 1] = select(3, store:transaction(function(tx) tx:ack(task) end)) or "done"
    end, { timeout_ms = 0 }))
    assert.same({ "done", "fenced" }, codes)
  end)

  it("runs a dead letter that is still the latest record", function()
    put "a1"
    assert(queue:reject(take(queue)))
    assert.equal("dead=1", changed(queue:run { key = "a" }))
    assert.equal("a1", drain(queue))
  end)

  it("reports no loss for compacted records, and follows added partitions", function()
    put "a1 b1 a2"
    assert(topic:roll() and topic:compact { force = true } and topic:alter { partitions = 3 })
    put "b2"
    assert.same({ "a2 b2", "", "" }, { drain(queue), counts(queue), fixture.log() })
  end)

  it("is saved until it is cleared", function()
    assert(queue:close())
    put "a1 a2"
    assert.equal("a2", drain(open()))
    put "a3 a4"
    assert.equal("a3 a4", drain(open { latest = false }))
  end)

  it("needs a topic that keeps its keys", function()
    assert(store:topic("u", { retention_ms = "7d" }))
    assert.equal("policy", select(3, store:queue("u", { group = "h", latest = true })))
    assert.equal("unknown_topic", select(3, store:topic "u.h.state"))
  end)
end)
