-- What a transaction's function has polled is delivered again unless it commits.
local support = require "support"

describe("the records that a run has polled", function()
  local store, counts, consumer
  before_each(function()
    local topic
    topic, store = support.topic()
    counts = assert(store:topic("counts", {}) and store:table "counts")
    consumer = assert(store:consumer { group = "g", topics = { "t" } })
    for i = 1, 300 do assert(topic:append("k", i)) end
  end)
  after_each(support.cleanup)

  local function poll() return #assert(consumer:poll()) end

  -- Runs `f` as a scheduler would: what it yields is called outside its coroutine.
  local function scheduled(f)
    local thread, result = coroutine.create(f), nil
    while true do
      local _, task = assert(coroutine.resume(thread, result))
      if coroutine.status(thread) == "dead" then return task end
      result = task()
    end
  end

  local function service()
    return coroutine.wrap(function()
      while true do coroutine.yield(poll()) end
    end)
  end

  local pollers = {
    ["an inner coroutine"] = service,
    ["a sibling that ends"] = function()
      return function() return coroutine.yield(coroutine.wrap(poll)) end
    end,
    ["a sibling that stays"] = function()
      local sibling = service()
      return function() return coroutine.yield(sibling) end
    end,
    ["a sibling that has also polled outside one"] = function()
      local sibling = service()
      assert(sibling() and consumer:seek("t", 0, "earliest"))
      return function() return coroutine.yield(sibling) end
    end,
    ["its coroutine, after another one's transaction"] = function()
      local function transact() return store:transaction(function() end) end
      return function() return support.elsewhere(transact) and poll() end
    end,
  }

  for name, new_poller in pairs(pollers) do
    for _, ending in ipairs { "conflict", "abort" } do
      it(("in %s are counted once after one %s"):format(name, ending), function()
        local poller, runs = new_poller(), 0
        local function count(tx)
          runs = runs + 1
          tx:incr(counts, "total", poller(), { init = 0 })
          if runs == 1 and ending == "abort" then tx:abort() end
          if runs == 1 then assert(support.elsewhere(counts.put, counts, "total", 0)) end
          tx:commit_offsets(consumer)
        end
        for _ = 1, 3 do scheduled(function() return store:transaction(count) end) end
        assert.same({ "300", 300 }, { counts:get "total", (consumer:committed "t") })
      end)
    end
  end

  it("in a sibling are delivered again to a plain poll", function()
    assert.equal(300, scheduled(function()
      store:transaction(function(tx) tx:abort(coroutine.yield(service()) and "no") end)
      return poll()
    end))
  end)

  it("in a sibling go to the next run if their own is dropped", function()
    local function count(tx)
      tx:incr(counts, "total", coroutine.yield(coroutine.wrap(poll)), { init = 0 })
      tx:commit_offsets(consumer)
    end
    local dropped = coroutine.wrap(function() store:transaction(count) end)
    dropped()()
    assert(scheduled(function() return store:transaction(count) end))
    assert.equal("300", counts:get "total")
  end)

  for _, max in ipairs { 150, 300 } do
    it("in a sibling are not committed by a run that began with theirs; max: " .. max, function()
      local function some() return #consumer:poll { max = max } end
      local function task(aborts)
        store:transaction(function(tx)
          local count = coroutine.yield(coroutine.wrap(some))
          if aborts then tx:abort() end
          tx:incr(counts, "total", count, { init = 0 })
          tx:commit_offsets(consumer)
        end)
      end
      local one, two = coroutine.wrap(task), coroutine.wrap(task)
      local first, second = one(true), two(false)
      local lost, kept = first(), second()
      one(lost)
      local again = two(kept)
      if again then two(again()) end
      scheduled(task)
      assert.same({ "300", 300 }, { counts:get "total", (consumer:committed "t") })
    end)
  end

  it("do not include those that another task has polled before its own transaction", function()
    local function task()
      local count = #consumer:poll { max = 100 }
      return store:transaction(function(tx)
        coroutine.yield()
        tx:incr(counts, "total", count, { init = 0 })
        tx:commit_offsets(consumer)
      end)
    end
    local one, two = coroutine.wrap(task), coroutine.wrap(task)
    for _, resume in ipairs { one, two, one, two } do resume() end
    assert.same({ "200", 200 }, { counts:get "total", (consumer:committed "t") })
  end)

  it("do not include those of an unrelated coroutine", function()
    scheduled(function()
      store:transaction(function(tx)
        coroutine.yield(coroutine.wrap(poll))
        tx:abort()
      end)
    end)
    assert(store:transaction(function(tx) tx:commit_offsets(consumer) end))
    assert.same({ 0, 300 }, { poll(), (consumer:committed "t") })
  end)

  for _, reuse in ipairs { false, true } do
    it("include those that an iterator had read ahead; reuse: " .. tostring(reuse), function()
      local next_record = consumer:records { reuse = reuse }
      for _ = 1, 200 do next_record() end
      store:transaction(function(tx)
        assert.equal(200, next_record().offset)
        tx:abort()
      end)
      assert.equal(200, next_record().offset)
    end)
  end
end)
