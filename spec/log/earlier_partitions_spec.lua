-- A plain tombstone also goes to the partitions that its key had before the topic changed.
local partitioner = require "sediment.topic.partitioner"
local support = require "support"

describe("a tombstone after the partitioning has changed", function()
  after_each(support.cleanup)

  local CONFIG = { cleanup_policy = "compact", delete_retention_ms = 0, partitions = 2 }
  local CHANGES = { { partitions = 3 }, { partitioner = "crc32" }, { partitions = 7 } }

  local function fill(topic)
    for i = 1, 50 do assert(topic:append("k" .. i, "v")) end
  end

  local function records_left(topic)
    assert(topic:roll "all")
    support.purge(topic)
    return #support.collect(topic:records { partition = "all" })
  end

  for name, delete in pairs {
    append = function(topic, key) return topic:append(key, nil) end,
    ["a synced append"] = function(topic, key) return topic:append(key, nil, { sync = true }) end,
    append_async = function(topic, key) return topic:append_async(key, nil):wait() end,
    append_batch = function(topic, key) return topic:append_batch { { key = key } } end,
  } do
    it("deletes the key from every earlier partition: " .. name, function()
      local path, store, topic = support.begin(CONFIG)
      for _, change in ipairs(CHANGES) do
        fill(topic)
        assert(topic:alter(change))
      end
      assert(store:close())
      topic = support.open(path):topic "t"
      for i = 1, 50 do assert(delete(topic, "k" .. i)) end
      assert.equal(0, records_left(topic))
    end)
  end

  it("does so through a handle that is older than the change, with the real clock", function()
    local store = assert(require("sediment").open(support.path(), { background = false }))
    finally(function() store:close() end)
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    fill(topic)
    assert(store:topic("t", { partitions = 4 }))
    for i = 1, 50 do
      local _, p = topic:append("k" .. i, nil)
      assert.equal(partitioner.partition("murmur2", "k" .. i, 4), p)
    end
    assert.equal(100, topic:latest(0))
  end)

  it("does so after more changes than are remembered", function()
    local topic = support.topic(CONFIG)
    for count = 3, 37 do
      assert(topic:alter { partitions = count })
      assert(topic:append("k", "v"))
    end
    assert(topic:append("k", nil))
    assert.equal(0, records_left(topic))
  end)

  it("does so in a backup", function()
    local topic, store = support.topic(CONFIG)
    fill(topic)
    assert(topic:alter { partitions = 5 })
    local copy = support.path()
    assert(store:backup(copy))
    topic = support.open(copy):topic "t"
    for i = 1, 50 do assert(topic:append("k" .. i, nil)) end
    assert.equal(0, records_left(topic))
  end)

  it("is written once if it names its partition, or if nothing has changed", function()
    local topic = support.topic(CONFIG)
    assert(topic:append("k", nil))
    assert(topic:alter { partitions = 9 })
    assert(topic:append("k", nil, { partition = 8 }))
    assert.equal(2, #support.collect(topic:records { partition = "all" }))
  end)
end)
