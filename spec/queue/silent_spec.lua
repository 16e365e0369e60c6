-- A queue must neither lose nor repeat a task without a report.
local fixture = require "queue.fixture"

local add, drain, open, pass = fixture.add, fixture.drain, fixture.open, fixture.pass

describe("a queue", function()
  local store
  before_each(function() store = fixture.begin() end)
  after_each(fixture.cleanup)

  it("retries a task whose transaction has failed before tx:ack, unless that is handled", function()
    local state, queue = assert(store:kv "c"), open()
    local writes = {
      lost = function(tx) tx:incr(state, "none") end,
      handled = function(tx) tx:incr(state, "none") end,
      abort = function(tx) tx:abort() end,
      add = function(tx) tx:add(state, "k", 1) end,
      expire = function(tx) tx:expire(state, "none", "1ms") end,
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

  it("makes a dead letter at once of a task whose function returns a lone nil", function()
    local queue, calls = open(), 0
    add "nil none"
    assert(queue:work(function(task)
      calls = calls + 1
      if task.records[1].key == "nil" then return nil end
    end, { timeout_ms = 0 }))
    pass(2000)
    assert.same({ 2, "", 1 }, { calls, drain(queue), queue:stats().dead_letters })
    assert.matches("t%-0@0 is a dead letter: the function returned nil", fixture.log())
  end)

  it("offers a renewal, and says so once", function()
    local state, queue = assert(store:table "t"), open()
    assert(state:put("a", "a") and state:expire("a", "1h") and state:expire("a", "2h"))
    assert.equal("a a a", drain(queue))
    assert.equal(1, select(2, fixture.log():gsub("t%-0@%d was appended by expire", "")))
  end)

  it("writes a dead letter that does not expire", function()
    local queue = open()
    add("a", { ttl = "10ms" })
    assert(queue:reject(fixture.take(queue), "no"))
    pass(20)
    assert.equal("a", drain(assert(store:queue("t.g.dead", { group = "alerts" }))))
  end)
end)
