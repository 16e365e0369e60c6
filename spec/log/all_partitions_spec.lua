local support = require "support"

describe('the partition "all"', function()
  after_each(support.cleanup)

  it("makes records and roll cover the topic", function()
    local topic, seen = support.topic { partitions = 4 }, {}
    for i, p in ipairs { 2, 0, 2 } do
      topic:append("k", i, { partition = p })
    end
    for offset, _, value, _, _, p in topic:records { partition = "all" } do
      seen[#seen + 1] = ("%d@%d=%s"):format(p, offset, value)
    end
    assert.same({ "0@0=2", "2@0=1", "2@1=3" }, seen)
    assert.same({ [0] = 1, 0, 2, 0 }, topic:roll "all")
    assert.matches(
      "store:consumer",
      support.raised(topic.records, topic, { partition = "all", follow = true })
    )
  end)

  it("is what flush syncs without an argument", function()
    local topic = support.topic { partitions = 3 }
    for _, p in ipairs { 0, 1, 2, 2 } do assert(topic:append("k", "v", { partition = p })) end
    local function durable(p) return topic:stats().partitions[p].durable_offset end
    assert.equal(1, topic:flush(1))
    assert.same({ 0, 1, 0 }, { durable(0), durable(1), durable(2) })
    assert.equal(1, topic:flush())
    assert.same({ 1, 1, 2 }, { durable(0), durable(1), durable(2) })
  end)

  it("is synced by a flush that another coroutine's close interrupts", function()
    local path, _, topic = support.begin { partitions = 3 }
    for p = 0, 2 do assert(topic:append("k", "v", { partition = p })) end
    local host = { wait = coroutine.yield, pause = coroutine.yield, spawn = function() end }
    local hosted = support.open(path, { scheduler = host })
    local own, results = assert(hosted:topic "t"), nil
    local flushing = coroutine.create(function() results = { own:flush() } end)
    assert(coroutine.resume(flushing))
    assert.is_nil(results)
    assert(hosted:close())
    while not results do assert(coroutine.resume(flushing)) end
    assert.same({ 1 }, results)
    assert.equal(1, topic:stats().partitions[2].durable_offset)
  end)
end)

describe("a call without a partition", function()
  after_each(support.cleanup)

  local host = { wait = coroutine.yield, pause = coroutine.yield, spawn = function() end }

  it("rolls them all, and returns the base offset of the first", function()
    local topic = support.topic { partitions = 3 }
    for _, p in ipairs { 0, 1, 2, 2 } do assert(topic:append("k", "v", { partition = p })) end
    assert.equal(1, topic:roll())
    for p = 0, 2 do assert.equal(2, #topic:segments(p)) end
    assert.matches("has 3 partitions", support.raised(topic.segments, topic))
  end)

  it("deletes and follows nothing under a scheduler", function()
    local topic = support.topic({ partitions = 2 }, { scheduler = host })
    assert(topic:append("k", "v", { partition = 0 }))
    local has_finished = coroutine.wrap(function()
      assert.matches("has 2 partitions", support.raised(topic.delete_records, topic, 1))
      assert.matches("has 2 partitions", support.raised(topic.wait, topic, 1, 10))
      assert.matches("store:consumer", support.raised(topic.records, topic, { follow = true }))
      return "finished"
    end)()
    assert.equal("finished", has_finished)
    assert.equal("k=v", support.words(topic:records()))
  end)

  it("is rejected by a table that has not yet read the added partitions", function()
    local store = support.open()
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    local tables = { assert(store:table "t"), assert(store:table("t", { shared = true })) }
    for _, tbl in ipairs(tables) do assert.equal(0, tbl:offset()) end
    assert(topic:alter { partitions = 2 })
    for _, tbl in ipairs(tables) do
      assert.matches("has 2 partitions", support.raised(tbl.offset, tbl))
    end
  end)
end)
