local core = require "sediment.core"
local jobs = require "job.fixture"
local support = require "support"

describe("a transaction whose function returns nil and a message", function()
  local store, accounts, events

  before_each(function()
    store, events = jobs.begin()
    accounts = assert(store:kv "accounts")
    assert(accounts:put("a", 100) and events:append("k", "v"))
  end)
  after_each(jobs.cleanup)

  for name, write in pairs {
    put = function(tx) tx:put(accounts, "a", "1") end,
    incr = function(tx) tx:incr(accounts, "a", -500) end,
    delete = function(tx) tx:delete(accounts, "a") end,
    expire = function(tx) tx:expire(accounts, "a", "1h") end,
    append = function(tx) tx:append(events, "k", "v") end,
    commit_offsets = function(tx)
      local consumer = assert(store:consumer { group = "g", topics = { "t" } })
      assert(consumer:poll { timeout_ms = 0 })
      tx:commit_offsets(consumer)
    end,
    ack = function(tx) tx:ack(assert(store:queue("t", { group = "q" }):take())) end,
  } do
    it("discards its " .. name, function()
      assert.same({ nil, "no funds", "aborted" }, { store:transaction(function(tx)
        write(tx)
        return nil, "no funds"
      end) })
      assert.same({ "100", math.huge, 1 }, { accounts:get "a", accounts:ttl "a", events:latest() })
      if name == "ack" then assert.equal(1, store:queue("t", { group = "q" }):stats().leased) end
    end)
  end

  it("also aborts after false, and with an error object", function()
    local failure = core.error("no funds", "io")
    assert.same({ nil, failure, "aborted" }, { store:transaction(function(tx)
      return false, tx:put(accounts, "a", 1) and failure
    end) })
    assert.equal("100", accounts:get "a")
  end)

  it("runs again if what it has read has changed", function()
    local other = assert(support.open(jobs.path):kv "accounts")
    assert(store:transaction(function(tx)
      if tx:incr(accounts, "a", -500) >= 0 then return end
      assert(other:put("a", 600))
      return nil, "no funds"
    end))
    assert.equal("100", accounts:get "a")
  end)

  it("takes a table with a message for an error object", function()
    local failure = { code = "funds", message = "no" }
    local topic = assert(store:topic("debits", {}))
    assert.same({ nil, failure, "aborted" }, { store:transaction(function(tx)
      tx:append(topic, "k", "v")
      return nil, failure
    end) })
    assert.equal(0, topic:latest())
  end)

  it("gets the records again that it has polled before its first write", function()
    assert(store:topic("orders", {}):append("k", "v"))
    local consumer = assert(store:consumer { group = "g", topics = { "orders" } })
    assert.equal("aborted", select(3, store:transaction(function()
      return nil, "cannot handle " .. consumer:poll()[1].key
    end)))
    assert.equal(1, #consumer:poll())
  end)

  it("does not finish a task whose function returns its results", function()
    assert(store:topic("tasks", {}):append("k", "v"))
    local queue, calls = assert(store:queue("tasks", { group = "workers", backoff_ms = 0 })), 0
    assert(queue:work(function(task)
      return store:transaction(function(tx)
        calls = calls + 1
        if calls == 1 then return nil, "not yet" end
        tx:ack(task)
      end)
    end, { timeout_ms = 100 }))
    assert.same({ 2, 0 }, { calls, queue:stats().backlog })
  end)

  it("fails a task whose function has not looked at the result", function()
    assert(store:topic("tasks", {}):append("k", "v"))
    local queue, calls = assert(store:queue("tasks", { group = "workers", backoff_ms = 0 })), 0
    assert(queue:work(function()
      calls = calls + 1
      store:transaction(function(tx)
        tx:put(accounts, calls == 1 and "gone" or "a", "1", { keep_ttl = true })
        if calls == 2 then return false, "declined" end
      end)
    end, { timeout_ms = 100 }))
    assert.same({ 3, "1" }, { calls, (accounts:get "a") })
  end)

  it("keeps its results if it has not written", function()
    assert.same({ true, nil, "100" },
      { store:transaction(function(tx) return tx:get(accounts, "b"), tx:get(accounts, "a") end) })
  end)

  it("commits if the second result is a number", function()
    assert.same({ true, false, 101 },
      { store:transaction(function(tx) return false, tx:incr(accounts, "a") end) })
    assert.equal("101", accounts:get "a")
  end)

  it("discards what an exactly-once job has written to its own table", function()
    local own, results
    assert(jobs.drain {
      group = "g", topics = { "t" }, tables = { seen = {} },
      init = function(_, given) own = given end,
      on_record = function(_, db)
        assert(db.seen:put("k", "kept"))
        results = { own:transaction(function() return nil, db.seen:put("k", "lost") and "no" end) }
        return true
      end,
    })
    assert.same({ nil, "no", "aborted" }, results)
    assert.same({ k = "kept" }, jobs.contents "seen")
  end)
end)
