-- A queue must neither lose nor repeat a task without a report.
local fixture = require "queue.fixture"
local support = require "support"

local add, counts, drain, open = fixture.add, fixture.counts, fixture.drain, fixture.open
local pass = fixture.pass

describe("a queue", function()
  local store, topic
  before_each(function() store, topic = fixture.begin() end)
  after_each(fixture.cleanup)

  it("retries a task whose transaction has failed before tx:ack, unless that is handled", function()
    local state, queue = assert(store:kv "c"), open()
    local writes = {
      lost = function(tx) tx:incr(state, "none") end,
      handled = function(tx) tx:incr(state, "none") end,
      abort = function(tx) tx:abort() end,
      add = function(tx) tx:add(state, "k", 1) end,
      expire = function(tx) tx:expire(state, "none", 1) end,
    }
    assert(state:put("k", 1))
    add "lost handled abort add expire"
    assert(queue:work(function(task)
      local key = task.records[1].key
      store:transaction(function(tx)
        writes[key](tx)
        tx:ack(task)
      end)
      if key == "handled" then return true end
    end, { timeout_ms = 0 }))
    pass(2000)
    assert.equal("lost", drain(queue))
    assert.matches("a transaction failed: there is no key 'none'", fixture.log())
  end)

  describe("on a table", function()
    local state, queue
    before_each(function()
      assert(topic:alter { cleanup_policy = "compact" })
      state, queue = assert(store:kv "t"), open()
    end)

    it("does not offer a renewal of what it has offered", function()
      assert(state:put("a", "a", { ttl = 10 }) and state:put("b", "b", { headers = { h = 1 } }))
      assert.equal("a b", drain(queue))
      for _, ttl in ipairs { 50, false, 50 } do
        assert(state:expire("a", ttl))
        assert(store:transaction(function(tx) tx:expire(state, "b", ttl) end))
      end
      assert.equal("", drain(queue))
      assert(state:put("a", "a", { ttl = 10 }))
      assert.equal("a", drain(queue))
      pass(100)
      assert(store:maintain())
      assert.same({ "", "" }, { drain(queue), counts(queue) })
    end)

    it("offers a new value that was given the headers of a renewal", function()
      assert(state:put("a", "a") and state:expire("a", "1h"))
      local headers = support.collect(topic:records())[2].headers
      assert(state:put("a", "b", { headers = headers }))
      assert.equal("a b", drain(queue))
    end)

    it("offers a renewal once if the record has expired before its turn", function()
      assert(state:put("a", "a", { ttl = 10 }))
      for _, ttl in ipairs { 20, 100, 200 } do assert(state:expire("a", ttl)) end
      pass(50)
      assert.equal("a", drain(queue))
    end)

    it("offers a renewal that has replaced its record, or was copied without it", function()
      assert(state:put("a", "a") and state:expire("a", "1h") and topic:roll() and topic:compact())
      assert.equal("a", drain(queue))
      local headers = support.collect(topic:records())[1].headers
      assert(store:topic("copy", {}):append("a", "a", { headers = headers }))
      assert.equal("a", drain(assert(store:queue("copy", { group = "h" }))))
    end)
  end)

  it("writes a dead letter that does not expire", function()
    local queue = open()
    add("a", { ttl = 10 })
    assert(queue:reject(fixture.take(queue), "no"))
    pass(20)
    assert.equal("a", drain(assert(store:queue("t.g.dead", { group = "alerts" }))))
  end)
end)
