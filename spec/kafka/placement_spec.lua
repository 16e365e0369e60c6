-- Creating topics and partitions while the controller cannot. A broker is fenced only for a moment
-- after a pause, so the relay injects that error; kafka_fail_test.c checks its code.
local patient = require "kafka.patient"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"

describe("a request for replicas", function()
  local link, store

  local function open(timeout_ms)
    link = relay.start()
    store = patient(sediment.open, link.path, { timeout_ms = timeout_ms })
  end
  local function attempts() return link:counts().requests[relay.CREATE_TOPICS] end

  after_each(function()
    store:close()
    relay.close_all()
  end)

  it("is repeated while the brokers are fenced, but not if there are too few", function()
    open(120000)
    link:fence(2)
    real.fails("policy", store:topic(real.fresh(), { replication = 3 }))
    assert.equal(3, attempts())
  end)

  it("accepts the result of an attempt whose response was lost", function()
    open(120000)
    local name = real.fresh()
    link:lose_at(relay.CREATE_TOPICS)
    local topic = assert(store:topic(name, { partitions = 2 }))
    link:lose_at(relay.CREATE_PARTITIONS)
    assert.is_true(topic:alter { partitions = 4 })
    assert.same({ 2, 4 }, { attempts(), topic:partitions() })
    link:lose_at(relay.DELETE_TOPICS)
    assert.is_true(store:delete_topic(name))
  end)

  it("is unavailable after timeout_ms", function()
    open(500)
    link:fence(-1)
    local result
    assert(real.await(60, function()
      local before = attempts()
      result = { store:topic(real.fresh(), { replication = 3 }) }
      return attempts() > before + 1
    end))
    assert.matches("currently fenced", real.fails("unavailable", result[1], result[2], result[3]))
  end)
end)
