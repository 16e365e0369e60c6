-- What only consumers of a cluster meet, against a real broker; spec/kafka/cluster starts one and runs this.
local contract = require "contract.store"
local disk = require "disk"
local real = require "kafka.real"

local topic_of, await, fails, drain = real.topic_of, real.await, real.fails, contract.drain

describe("a consumer of a cluster", function()
  after_each(real.close_all)

  describe("that meets a damaged batch", function()
    -- Three batches of one record, of which one has a byte changed in the broker's file: brokers send what they have without a look.
    local function damaged(offset)
      local topic, store, name = topic_of()
      for i = 0, 2 do assert(topic:append("k", "value " .. i .. ("x"):rep(2000))) end
      local path = ("%s/1/data/%s-0/%s"):format(real.DIR, name, disk.log(0))
      local file = assert(io.open(path, "r+b"))
      file:seek("set", (disk.read(path):find("value " .. offset, 1, true)))
      file:write "!"
      file:close()
      return store, name
    end

    for offset = 0, 2 do
      it(("stays in front of it until it is sought elsewhere (offset %d)"):format(offset), function()
        local store, name = damaged(offset)
        for _, group in ipairs { false, name } do
          local consumer = assert(store:consumer { topics = { name }, group = group or nil })
          for _ = 1, 100 do assert(consumer:lag()) end
          for i = 0, offset - 1 do assert.equal(i, assert(consumer:poll { max = 1 })[1].offset) end
          for _ = 1, 3 do assert.matches(name .. "-0", fails("corrupt", consumer:poll { timeout_ms = 200 }), 1, true) end
          assert.equal(offset, consumer:position(name))
          assert.is_true(consumer:seek(name, 0, offset + 1))
          assert.equal(2 - offset, #drain(consumer))
          consumer:close()
        end
        fails("corrupt", store:table(name))
      end)
    end
  end)

  describe("whose topic is made anew between two polls", function()
    it("is told, and begins anew, when its own store has done that", function()
      local topic, store, name = topic_of()
      topic:append("k", "old")
      local consumer = assert(store:consumer { topics = { name }, group = name })
      drain(consumer)
      assert(store:delete_topic(name))
      assert(assert(store:topic(name, {})):append_batch { { key = "a" }, { key = "b" } })
      fails("unknown_topic", consumer:poll())
      assert.equal(2, #drain(consumer))
    end)

    it("closes, though partitions that it read are no more", function()
      local _, other, name = topic_of { partitions = 3 }
      local consumer = assert(real.open():consumer { topics = { name }, group = name })
      drain(consumer)
      assert(other:delete_topic(name))
      assert(other:topic(name, {}))
      consumer:poll { timeout_ms = 2000 }
      assert.is_true(real.elapsed(function() consumer:close() end) < 30000)
    end)
  end)

  it("goes on in its other topics, and commits them, when one is deleted and made again", function()
    local kept, store, one = topic_of { partitions = 2 }
    local _, _, two = topic_of()
    local consumer = assert(store:consumer { topics = { one, two }, group = one, auto_offset_reset = "latest" })
    drain(consumer)
    assert(store:delete_topic(two))
    fails("unknown_topic", consumer:poll())
    local gone = assert(store:topic(two, {}))
    for p = 0, 1 do kept:append("k", "v", { partition = p }) end
    assert.equal(2, #drain(consumer))
    gone:append("k", "v")
    assert.equal(1, #assert(consumer:poll()))
    assert(store:delete_topic(two))
    assert.is_true(consumer:commit())
    assert.equal(1, (consumer:committed(one, 1)))
    consumer:close()
  end)

  it("is told that what it was given cannot be committed after a rebalance, and finds no end during one", function()
    local topic, store, name = topic_of({ partitions = 2 }, { options = { ["heartbeat.interval.ms"] = 200 } })
    for i = 1, 10 do topic:append("k", "v", { partition = i % 2 }) end
    local a = assert(store:consumer { topics = { name }, group = name })
    assert(a:poll { max = 3 })
    local b = assert(store:consumer { topics = { name }, group = name })
    fails("fenced", a:commit())
    b:close()
    assert(await(30, function()
      assert.is_true(a:lag().total > 0)
      return a:lag().total == 10
    end))
    assert.equal(10, #drain(a))
    assert.is_true(a:commit())
  end)

  it("counts in its group's lag before the first commit", function()
    local topic, store, name = topic_of { partitions = 3 }
    for i = 1, 6 do assert(topic:append("k", "v", { partition = i % 3 })) end
    local consumer = assert(store:consumer { topics = { name }, group = name })
    assert.equal(6, consumer:lag().total)
    assert.same({ [name] = true }, store:group(name).subscribed)
  end)

  describe("in a group that divides by cooperative-sticky", function()
    local function filled()
      local options = { ["partition.assignment.strategy"] = "cooperative-sticky", ["heartbeat.interval.ms"] = 200 }
      local topic, store, name = topic_of({ partitions = 2 }, { options = options })
      for i = 1, 20 do assert(topic:append("k", "v", { partition = i % 2 })) end
      return topic, store, name
    end

    it("gives nothing that was fetched of a partition that it has lost, and leaves", function()
      local _, store, name = filled()
      local a = assert(store:consumer { topics = { name }, group = name })
      for _ = 1, 200 do assert(a:lag()) end
      local b = assert(store:consumer { topics = { name }, group = name })
      assert(await(30, function() return #a:assignment()[name] == 1 and b:assignment()[name] end))
      assert.same({ 10, 10 }, { #drain(a), #drain(b) })
      assert.same({ true, true }, { a:close(), b:close() })
    end)

    it("is sought from nowhere", function()
      local _, store, name = filled()
      local consumer = assert(store:consumer { topics = { name }, group = name, auto_offset_reset = "none" })
      fails("offset_out_of_range", consumer:poll())
      for p = 0, 1 do assert(consumer:seek(name, p, 4)) end
      assert.equal(12, #drain(consumer))
      assert(consumer:close())
    end)

    it("goes on where it stands after any history", function()
      local topic, store, name = filled()
      contract.wander(assert(store:consumer { topics = { name }, group = name }), topic, name)
    end)
  end)
end)
