-- Ranges, deadlines and aborts in a transaction. rules/model_spec.lua combines them at random.
local of = require "state"
local sediment = require "sediment"
local support = require "support"

describe("a transaction", function()
  local store, topic, state
  before_each(function()
    topic, store = support.topic { cleanup_policy = "compact" }
    of.put(topic, "b=1 d=1 f=1")
    state = assert(store:table("t", { shared = true, ordered = true }))
  end)
  after_each(support.cleanup)

  it("conflicts with a change in exactly the part of a range that it has read", function()
    for expected, ranges in pairs {
      abcdefg = { {} }, abcd = { { limit = 2 } }, fg = { { reverse = true, limit = 1 } },
      cd = { { after = "b", to = "e" } }, bc = { { reverse = true, after = "d", from = "b" } },
      [""] = { { limit = 0 }, { from = "e", to = "c" } },
      acdeg = { { prefix = "g" }, { from = "c", to = "f" }, { prefix = "d" }, { prefix = "a" } },
    } do
      local conflicting = ""
      for key in ("abcdefg"):gmatch "." do
        local was_there = state:get(key)
        local function flip(is_there) assert(topic:append(key, not is_there and "1" or nil)) end
        local done = store:transaction(function(tx)
          for _, options in ipairs(ranges) do support.collect(tx:range(state, options)) end
          support.elsewhere(flip, was_there)
          tx:delete(state, "z")
        end, { retries = 0 })
        flip(not was_there)
        assert(state:update())
        if not done then conflicting = conflicting .. key end
      end
      assert.equal(expected, conflicting)
    end
  end)

  it("that only reads a range gets a snapshot of it", function()
    local runs, last = 0, "f"
    local ok, keys = store:transaction(function(tx)
      local found = ""
      runs = runs + 1
      tx:get(state, "b")
      assert(support.elsewhere(state.delete, state, last))
          assert(support.elsewhere(state.put, state, last .. "f", ("x"):rep(700000)))
      last = last .. "f"
      for key in tx:range(state) do found = found .. " " .. key end
      return found
    end)
    assert.same({ true, " b d ff", 2 }, { ok, keys, runs })
  end)

  it("ends a loop that adds keys, and rejects its iterator afterwards", function()
    local _, iterate = assert(store:transaction(function(tx)
      for key, value in tx:range(state) do tx:put(state, key .. "x", value) end
      return tx:range(state)
    end))
    assert.equal(6, state:count())
    assert.matches("use after close", support.raised(iterate))
  end)

  it("aborts even if the function catches that", function()
    assert.same({ nil, "no stock", "aborted" }, { store:transaction(function(tx)
      tx:put(state, "b", 2)
      pcall(tx.abort, tx, "no stock")
    end) })
    assert.equal("1", state:get "b")
  end)

  it("keeps the headers of a key whose deadline it changes or keeps", function()
    assert(store:transaction(function(tx)
      tx:put(state, "k", "v", { headers = { z = "1", a = { "2", "3" } } })
      tx:expire(state, "k", "500ms")
      tx:put(state, "k", "w", { keep_ttl = true, headers = { z = "1", a = { "2", "3" } } })
    end))
    local deadline = { "sediment.expires", ("%d"):format(support.now + 500) }
    local records = support.collect(topic:records { from = 4 })
    assert.equal("sediment.renewal", table.remove(records[1].headers, 4)[1])
    for _, record in ipairs(records) do
      assert.same({ { "a", "2" }, { "a", "3" }, { "z", "1" }, deadline }, record.headers)
    end
    assert.same({ 6, true }, { topic:latest(), topic:config()["key.expiry"] })
  end)

  it("does not commit on an expired value by the system's clock either", function()
    local real = assert(sediment.open(support.path(), { background = false }))
    finally(function() real:close() end)
    local holds = assert(real:topic("t", {}) and real:table("t", { shared = true }))
    assert(holds:put("hold", "ana", { ttl = "30ms" }))
    assert(real:transaction(function(tx)
      local buyer = tx:get(holds, "hold")
      while holds:get "hold" do holds:wait(5) end
      tx:put(holds, "sold", buyer or "nobody")
    end))
    assert.equal("nobody", holds:get "sold")
  end)

  it("is not overtaken by a renewal that has read the key before its deadline", function()
    local slow = assert(store:table("t", { shared = true, decode = function(value)
      support.now = support.now + 10
      return value
    end }))
    assert(state:put("hold", "ana", { ttl = "5ms" }))
    assert.equal("not_found", (select(3, slow:expire("hold", "1h"))))
  end)

  it("reports usage errors at the program's line", function()
    for text, f in pairs {
      ["#3 to 'incr'"] = function(tx) tx:incr(state, "b", "1") end,
      ["unknown option 'sync'"] = function(tx) tx:expire(state, "b", "1ms", { sync = true }) end,
      ["keep_ttl: boolean"] = function(tx) tx:put(state, "b", 1, { keep_ttl = 1 }) end,
      ["is not ordered"] = function(tx) tx:range(store:table "t") end,
      ["#2 to 'range'"] = function(tx) tx:range(state, { limit = -1 }) end,
    } do
      assert.matches("^[%w/]*methods_spec.lua:%d+: .*" .. text,
        support.raised(store.transaction, store, f))
    end
  end)
end)
