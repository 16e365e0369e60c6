-- Writes that a transaction's function makes without `tx`. spec/kafka has the same on a cluster.
local dict = require "resty.sediment.dict"
local jobs = require "job.fixture"
local mistakes = require "sediment.base.mistakes"
local new_loop = require "lifecycle.loop"
local sediment = require "sediment"
local support = require "support"

local BYPASS, NESTED = "bypasses the transaction", "in the function of another transaction"

local function rejects(store, problem, f)
  local ok, raised = pcall(store.transaction, store, f)
  assert.is_false(ok)
  assert.matches(problem, raised)
  assert.is_true(mistakes.is(raised))
  return raised
end

-- Only a store without a clock has every short path.
for name, open in pairs {
  ["with the system's clock"] = function()
    return assert(sediment.open(support.path(), { background = false }))
  end,
  ["with a clock"] = function() return support.open() end,
  ["with a scheduler"] = function() return support.open(nil, { scheduler = (new_loop()) }) end,
} do
  describe("in a transaction's function, " .. name .. ",", function()
    local store, events, kv

    before_each(function()
      store = open()
      events, kv = assert(store:topic("events", {})), assert(store:kv "kv")
      -- The first commit would yield under a scheduler.
      assert(store:transaction(function(tx) tx:put(kv, "n", 1) end))
    end)
    after_each(function()
      store:close()
      support.cleanup()
    end)

    it("a topic's own writes raise at the caller's line", function()
      for _, write in ipairs {
        function() assert(events:append("k", "v")) end,
        function() assert(events:append("k", "v", { sync = true })) end,
        function() assert(events:append_async("k", "v")) end,
        function() assert(events:append_batch { { key = "k", value = "v" } }) end,
      } do
        local raised = rejects(store, "'events' " .. BYPASS, write)
        assert.matches("^[^:]*bypass_spec.lua:%d+: a write", raised)
      end
      assert.equal(0, events:append("k", "v"))
    end)

    it("a table's own writes raise", function()
      local tables = {
        kv, assert(store:table "kv"), assert(store:kv("kv", { format = "json" })),
        assert(store:kv("kv", { key_format = "int32" })),
      }
      for _, tbl in ipairs(tables) do
        for _, write in ipairs {
          function() tbl:put(7, "2") end,
          function() tbl:put(7, "2", { ttl = "1h" }) end,
          function() tbl:add(7, "2") end,
          function() tbl:delete(7) end,
          function() tbl:incr(7, 1, { init = 0 }) end,
          function() tbl:expire(7, "1h") end,
        } do rejects(store, "'kv' " .. BYPASS, write) end
      end
      rejects(store, BYPASS, function() kv:put("n", "2") end)
      rejects(store, BYPASS, function() kv:incr "n" end)
      assert.equal(1, store:topic("kv"):latest())
    end)

    it("a nested transaction raises", function()
      rejects(store, NESTED, function() store:transaction(function() end) end)
      assert.equal(2, select(2, store:transaction(function(tx) return tx:incr(kv, "n") end)))
    end)

    it("other coroutines can write, while it is suspended or after it was dropped", function()
      local function write()
        assert(events:append("k", "v") and kv:incr "n")
        assert(store:transaction(function(tx) tx:incr(kv, "n") end))
      end
      local request = coroutine.wrap(function()
        return pcall(store.transaction, store, function()
          coroutine.wrap(write)()
          coroutine.yield()
          kv:put("n", 0)
        end)
      end)
      request()
      write()
      assert.matches(BYPASS, select(2, request()))
      coroutine.wrap(function() store:transaction(coroutine.yield) end)()
      write()
      collectgarbage()
      write()
      assert.same({ 4, "9" }, { events:latest(), kv:get "n" })
    end)

    it("a dict, a consumer and a queue can write", function()
      assert(events:append("k", "v"))
      local cache = assert(dict.new(store, "cache"))
      local queue = assert(store:queue("events", { group = "q" }))
      local consumer = assert(store:consumer { group = "g", topics = { "events" } })
      rejects(store, BYPASS, function()
        assert(cache:set("a", 1) and cache:incr("a", 1) and cache:set("b", 1))
        cache:delete "b"
        assert(consumer:poll { timeout_ms = 0 } and consumer:commit())
        assert(queue:extend(assert(queue:take())))
        kv:put("n", 2)
      end)
      assert.same({ 2, 1 }, { cache:get "a", (consumer:committed("events", 0)) })
    end)

    it("callbacks can write, except in a transaction of their own", function()
      local function react()
        assert(events:append("k", "v"))
        rejects(store, BYPASS, function() events:append("k", "lost") end)
      end
      assert(store:topic("watched", { cleanup_policy = "compact" }))
      for i, shared in ipairs { false, true } do
        local watched = assert(store:table("watched", { shared = shared, on_change = react }))
        local before = events:latest()
        assert(store:topic("watched"):append_async("k", i, { on_done = react }))
        rejects(store, "'kv' " .. BYPASS, function(tx)
          tx:get(watched, "k")
          store:deliver()
          kv:put("n", 2)
        end)
        assert.equal(before + 2, events:latest())
        assert(watched:close())
      end
    end)
  end)
end

describe("a transaction", function()
  after_each(jobs.cleanup)

  it("does not affect another store object", function()
    local store = jobs.begin()
    local other = assert(support.open(jobs.path):topic "t")
    assert.same({ true, 0, 0 }, { store:transaction(function() return other:append("k", "v") end) })
  end)

  it("lets its function wait for a job", function()
    local store, input = jobs.begin()
    assert(input:append("k", "v"))
    assert(store:transaction(function()
      assert(jobs.drain {
        group = "g", topics = { "t" }, tables = { seen = {} },
        on_record = function(record, db) assert(db.seen:put(record.key, record.value)) end,
      })
    end))
    assert.same({ k = "v" }, jobs.contents "seen")
  end)

  for problem, fields in pairs {
    [BYPASS] = { write = function(store) store:kv("kv"):put("k", "v") end },
    [NESTED] = { write = function(store) store:transaction(function() end) end, tables = {} },
  } do
    it("stops a job with dead letters: " .. problem, function()
      local store, input = jobs.begin()
      assert(input:append("k", "v"))
      local own
      jobs.fails("script", problem, {
        group = "g", topics = { "t" }, dead_letter = "bad", tables = fields.tables,
        init = function(_, given) own = given end,
        on_record = function() own:transaction(function() fields.write(own) end) end,
      })
      assert.equal(0, store:topic("bad"):latest())
    end)
  end
end)
