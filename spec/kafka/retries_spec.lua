-- Calls outlast errors that pass, and a handle's memory of a topic that was recreated.
local patient = require "kafka.patient"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"
local support = require "support"

local CUTS = 4 -- more than librdkafka's own retries

describe("a call whose connection is lost several times", function()
  local link, store, name

  before_each(function()
    link, name = relay.start(), real.fresh()
    store = patient(sediment.open, link.path, { timeout_ms = 120000 })
  end)
  after_each(function()
    store:close()
    relay.close_all()
  end)

  local function outlasts(api_key, f, ...)
    local before = link:counts().requests[api_key]
    link:cut_at(api_key, CUTS)
    local result = assert(f(...))
    assert.is_true(link:counts().requests[api_key] > before + CUTS)
    return result
  end

  it("commits", function()
    assert(assert(store:topic(name, {})):append("k", "v"))
    local consumer =
      assert(store:consumer { group = name, topics = { name }, auto_offset_reset = "earliest" })
    assert(real.await(60, function() return assert(consumer:poll { timeout_ms = 100 }) end))
    outlasts(relay.OFFSET_COMMIT, consumer.commit, consumer)
    assert.equal(1, (consumer:committed(name, 0)))
  end)

  it("creates, changes and deletes a topic", function()
    local topic = outlasts(relay.CREATE_TOPICS, store.topic, store, name, {})
    assert(topic:append("k", "v"))
    assert.equal(1, outlasts(relay.DELETE_RECORDS, topic.delete_records, topic, 1))
    outlasts(relay.ALTER_CONFIGS, topic.alter, topic, { retention_ms = 12345678 })
    outlasts(relay.CREATE_PARTITIONS, topic.alter, topic, { partitions = 2 })
    assert.same({ 12345678, 2 }, { topic:config()["retention.ms"], topic:partitions() })
    outlasts(relay.DELETE_TOPICS, store.delete_topic, store, name)
    real.fails("unknown_topic", store:topic(name))
  end)
end)

describe("a store's first transaction", function()
  after_each(relay.close_all)

  it("continues after an outage has kept it open for too long", function()
    local link, topic, _, name = relay.start(), real.topic_of()
    local options = { ["transaction.timeout.ms"] = 4000 }
    local store = patient(sediment.open, link.path,
      { transactional_id = name, timeout_ms = 3000, options = options })
    finally(function()
      store:close()
      real.close_all()
    end)
    local own = patient(store.topic, store, name)
    local function append(value)
      return store:transaction(function(tx) tx:append(own, "k", value) end)
    end
    link:cut_at(relay.END_TXN)
    assert(real.await(60, function() return not append "aborted" and topic:latest() > 0 end))
    assert(topic:wait(1, 60000)) -- The broker has written its marker.
    link:restore()
    patient(append, "committed")
    local function values() return support.words(topic:records()) end
    assert(real.await(60, function() return values() ~= "" end))
    assert.matches("^k=committed", values())
  end)
end)

describe("an open table", function()
  after_each(real.close_all)

  it("serves a recreated topic, whose leader epoch is lower", function()
    local config = { cleanup_policy = "compact" }
    local old, admin, name = real.topic_of(config)
    assert(old:append("k", "old"))
    real.broker("kill", 1)
    real.restart(1)
    local settings = assert(real.open():table(name))
    assert.equal("old", (settings:get "k"))
    local other = real.open()
    admin:close()
    assert(other:delete_topic(name))
    assert(assert(real.open():topic(name, config)):append("k", "new"))
    assert(assert(real.open():topic(name)):append("more", "v"))
    assert(settings:update())
    assert.equal("new", (settings:get "k"))
  end)
end)
