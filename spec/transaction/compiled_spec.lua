-- Transactions without an injected clock, which on LuaJIT go through the FFI.
local sediment = require "sediment"
local support = require "support"

for _, partitions in ipairs { 1, 4, 70 } do
  describe(("a transaction on the real clock (%d partitions)"):format(partitions), function()
    local store, topic, events, state

    before_each(function()
      store = assert(sediment.open(support.path(), { background = false }))
      topic = assert(store:topic("t", { cleanup_policy = "compact", partitions = partitions }))
      events = assert(store:topic("events", { flush_messages = 150 }))
      state = assert(store:table("t", { shared = true }))
    end)

    after_each(function()
      store:close()
      support.cleanup()
    end)

    it("reads its own writes and those of others, and runs again after a conflict", function()
      local runs, began = 0, sediment.now()
      for i = 1, 200 do
        local interferes = i % 10 == 0
        assert(topic:append("input", i))
        assert(store:transaction(function(tx)
          runs = runs + 1
          assert.equal(tostring(i), tx:get(state, "input"))
          local count = (tx:get(state, "count") or 0) + 1
          if interferes then assert(support.elsewhere(topic.append, topic, "count", count + 99)) end
          interferes = false
          tx:put(state, "count", count)
          assert.equal(count, tonumber(tx:get(state, "count")))
          tx:append(events, "k", -i)
        end, { sync = false }))
      end
      assert.same({ 220, "2200", 200 }, { runs, state:get "count", events:latest() })
      assert.equal(150, events:stats().partitions[0].durable_offset)
      local _, _, value, timestamp = events:records { from = 199 }()
      assert.equal("-200", value)
      assert.is_true(timestamp >= began)
    end)

    if partitions > 1 then return end

    it("reports failures, and leaves nothing for the next one", function()
      local large = ("x"):rep(900 * 1024)
      assert.equal("too_large", select(3, store:transaction(function(tx)
        tx:put(state, "k", "lost")
        for _ = 1, 20 do tx:append(events, "k", large) end
      end)))
      local deleted = assert(store:topic("deleted", {}))
      assert.equal("unknown_topic", select(3, store:transaction(function(tx)
        tx:append(deleted, "k", "lost")
        assert(store:delete_topic "deleted")
      end)))
      assert.error_matches(function()
        store:transaction(function(tx) tx:append(io.stdout, "k", "v") end)
      end, "topic of this store")
      assert(store:transaction(function(tx) tx:append(events, "k", "kept") end))
      assert.same({ 0, 1 }, { state:count(), events:latest() })
      assert.error_matches(function()
        store:transaction(function(tx)
          tx:put(state, "k", "lost")
          assert(store:close())
        end)
      end, "use after close")
      assert.error_matches(function() store:transaction(error) end, "use after close")
    end)

    it("lets no call that outlives its transaction write to the next one", function()
      local handle = setmetatable({ plain = events, partitions = coroutine.yield }, {
        __name = "sediment.topic",
      })
      local late = coroutine.create(function(tx) tx:append(handle, "k", "late") end)
      assert(store:transaction(function(tx) assert(coroutine.resume(late, tx)) end))
      assert(store:transaction(function() assert.is_false((coroutine.resume(late, 1))) end))
      assert.equal(0, events:latest())
    end)
  end)
end
