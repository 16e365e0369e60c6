-- What a topic keeps and syncs if nobody has configured it.
local support = require "support"

local DAY = 86400000

local function pass_days(store, days)
  for _ = 1, days do
    support.now = support.now + DAY
    assert.equal(0, assert(store:maintain()).failed)
  end
end

local function unsynced(store, name)
  local partition = assert(store:topic(name)):stats().partitions[0]
  return partition.log_end_offset - partition.durable_offset
end

describe("a topic without configs", function()
  after_each(support.cleanup)

  it("keeps its records", function()
    local topic, store = support.topic()
    assert(topic:append("a", "1"))
    pass_days(store, 60)
    assert.equal("a=1", support.words(topic:records()))
  end)

  it("loses them after a week with Kafka's retention as a default", function()
    local topic, store = support.topic({}, { defaults = { retention_ms = "7d" } })
    assert(topic:append("a", "1"))
    pass_days(store, 7)
    assert.equal("a=1", support.words(topic:records()))
    pass_days(store, 1)
    assert.equal("", support.words(topic:records()))
  end)

  it("is not created with a retention that a default cleanup.policy would ignore", function()
    local store = support.open(nil, { defaults = { cleanup_policy = "compact" } })
    assert.equal("policy", select(3, store:topic("t", { retention_ms = "30d" })))
    assert.same({}, store:topics())
    assert(store:topic("t", { retention_ms = "30d", cleanup_policy = "delete" }))
  end)

  it("is synced after a second, as are commits, and then no more", function()
    local topic, store = support.topic()
    assert(topic:append("a", "1"))
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:poll() and consumer:commit())
    support.now = support.now + 999
    assert.equal(0, store:maintain().flushed)
    support.now = support.now + 1
    assert.equal(2, store:maintain().flushed)
    assert.same({ 0, 0 }, { unsynced(store, "t"), unsynced(store, "__consumer_offsets") })
    support.now = support.now + 5000
    assert.equal(0, store:maintain().flushed)
  end)
end)

describe("the built-in max.compaction.lag.ms", function()
  after_each(support.cleanup)

  local function lag_of(config, defaults)
    local topic = support.topic(config, { defaults = defaults })
    return topic:config()["max.compaction.lag.ms"]
  end

  it("is the longest of a week, min.compaction.lag.ms and segment.ms", function()
    assert.equal(7 * DAY, lag_of { segment_ms = "1h" })
    assert.equal(30 * DAY, lag_of { segment_ms = "30d", min_compaction_lag_ms = "20d" })
    assert.equal(20 * DAY, lag_of { min_compaction_lag_ms = "20d" })
    assert.equal(30 * DAY, lag_of({}, { segment_ms = "30d" }))
    assert.equal(20 * DAY, lag_of({}, { min_compaction_lag_ms = "20d" }))
  end)

  it("is an hour with key.expiry", function()
    assert.equal(DAY / 24, lag_of { key_expiry = true, segment_ms = "30d" })
  end)

  it("is not shortened by the default of a program that does not use the topic", function()
    local path, store = support.begin { segment_ms = "365d" }
    assert(store:close())
    assert(support.open(path, { defaults = { max_compaction_lag_ms = "30d" } }):close())
    assert.equal(365 * DAY, support.open(path):topic("t"):config()["max.compaction.lag.ms"])
  end)

  it("removes a deleted value from a log that is hardly dirty", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    for i = 1, 200 do assert(topic:append("k" .. i, "secret")) end
    assert(topic:roll() and topic:compact() and topic:append("k7", nil))
    pass_days(store, 8)
    assert.equal("k7-", support.words(topic:records { key = "k7" }))
  end)
end)
