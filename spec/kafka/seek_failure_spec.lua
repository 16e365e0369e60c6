-- A consumer whose seek fails reports it, and neither skips nor repeats records. A seek is local to
-- librdkafka, so no broker can make it fail: the tests wrap the consumer's source instead.
local contract = require "contract.store"
local core = require "sediment.kafka.core"
local real = require "kafka.real"

describe("a consumer of a cluster", function()
  local open_source, failing = core.source, nil

  before_each(function()
    core.source = function(...)
      local source = assert(open_source(...))
      return setmetatable({}, { __index = function(_, method)
        return function(_, ...)
          if method == failing then return nil, "injected failure", "timeout" end
          return source[method](source, ...)
        end
      end })
    end
  end)

  after_each(function()
    core.source, failing = open_source, nil
    real.close_all()
  end)

  local function offsets(consumer)
    local list = {}
    for i, record in ipairs(contract.drain(consumer)) do list[i] = record.offset end
    return list
  end

  local function append(topic, count)
    for _ = 1, count do assert(topic:append("k", "v")) end
  end

  for _, reset in ipairs { "earliest", "latest" } do
    it("reports a failed seek after a rejoin, then resumes (" .. reset .. ")", function()
      local topic, store, name = real.topic_of()
      local _, _, other = real.topic_of()
      local consumer = assert(store:consumer {
        topics = { name, other }, group = name, auto_offset_reset = reset,
      })
      assert.same({}, offsets(consumer))
      append(topic, 2)
      assert.same({ 0, 1 }, offsets(consumer))
      assert(store:delete_topic(other))
      real.fails("unknown_topic", consumer:poll())
      assert(store:topic(other, {}))
      append(topic, 2)
      failing = "seek"
      for _ = 1, 3 do
        assert.matches("injected", real.fails("timeout", consumer:poll { timeout_ms = 30000 }))
      end
      assert.equal(2, consumer:position(name))
      failing = nil
      local feed = consumer.backend.feed
      local epoch, found = feed.epoch, offsets(consumer)
      -- The group rebalances once more if it learns of the new topic late, and then starts afresh.
      local afresh = reset == "earliest" and { 0, 1, 2, 3 } or {}
      assert.same(feed.epoch ~= epoch and #found ~= 2 and afresh or { 2, 3 }, found)
    end)
  end

  for method, grouped in pairs { seek = true, start = false } do
    it("loses no prefetched record when " .. method .. " fails", function()
      local topic, store, name = real.topic_of()
      append(topic, 3)
      local consumer = assert(store:consumer { topics = { name }, group = grouped and name or nil })
      assert(real.await(30, function() return consumer:lag() and consumer.backend.feed.ready end))
      failing = method
      real.fails("timeout", consumer:seek(name, 0, 2))
      failing = nil
      assert.same({ 0, 1, 2 }, offsets(consumer))
    end)
  end

  it("starts a recreated topic's partitions after a failed attempt", function()
    local _, store, name = real.topic_of()
    local consumer = assert(store:consumer { topics = { name } })
    assert(store:delete_topic(name))
    real.fails("unknown_topic", consumer:poll())
    local topic = assert(store:topic(name, { partitions = 2 }))
    for p = 0, 1 do assert(topic:append("k", "v", { partition = p })) end
    failing = "start"
    real.fails("timeout", consumer:poll())
    failing = nil
    assert.same({ 0, 0 }, offsets(consumer))
  end)
end)
