-- Creating topics and partitions while the brokers are fenced. A broker is fenced only for a moment
-- after a pause, so the tests inject the controller's error; kafka_fail_test.c checks its code.
local core = require "sediment.kafka.core"
local real = require "kafka.real"

describe("a cluster whose brokers are fenced", function()
  local FENCED = "All brokers are currently fenced"
  local requests = { create_topic = core.create_topic, grow_topic = core.grow_topic }
  local attempts

  -- The first `count` attempts fail; with `is_applied`, after the controller has done the work.
  local function reject(name, count, is_applied)
    attempts = 0
    core[name] = function(...)
      attempts = attempts + 1
      if attempts > count then return requests[name](...) end
      if is_applied then assert(requests[name](...) and real.await(60, is_applied)) end
      return nil, FENCED, "unavailable"
    end
  end

  after_each(function()
    for name, request in pairs(requests) do core[name] = request end
    real.close_all()
  end)

  it("creates a topic and adds partitions once they are back", function()
    reject("create_topic", 2)
    local topic = assert(real.open():topic(real.fresh(), { partitions = 2 }))
    assert.same({ 3, 2 }, { attempts, topic:partitions() })
    reject("grow_topic", 2)
    assert(topic:alter { partitions = 4 })
    assert.same({ 3, 4 }, { attempts, topic:partitions() })
  end)

  it("accepts the result of an attempt whose response was lost", function()
    reject("create_topic", 1, function() return true end)
    local topic = assert(real.open():topic(real.fresh(), { partitions = 2 }))
    reject("grow_topic", 1, function() return topic:partitions() == 4 end)
    assert.is_true(topic:alter { partitions = 4 })
  end)

  it("is unavailable after timeout_ms", function()
    local store = real.open { timeout_ms = 500 }
    reject("create_topic", math.huge)
    local result
    assert(real.await(60, function()
      result = { store:topic(real.fresh(), {}) }
      return attempts > 1
    end))
    assert.same({ nil, FENCED, "unavailable" }, result)
  end)

  it("does not repeat a request for more replicas than brokers", function()
    reject("create_topic", 1)
    real.fails("policy", real.open():topic(real.fresh(), { replication = 3 }))
    assert.equal(2, attempts)
  end)
end)
