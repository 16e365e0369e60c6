-- How segments with timestamps in the future age in a topic with LogAppendTime.
local support = require "support"

local MINUTE, DAY = 60000, 86400000

describe("under LogAppendTime", function()
  after_each(support.cleanup)

  local function first_value(topic) return support.contents(topic, 0)[1].value end

  for rule, config in pairs {
    retention = { retention_ms = "10m" },
    ["the compaction lag"] = { cleanup_policy = "compact", min_compaction_lag_ms = "10m" },
  } do
    config.message_timestamp_after_max_ms = "2d"

    local function clean_up(topic, store)
      assert(topic:append("k", "new"))
      assert(topic:roll())
      assert.equal(0, store:maintain().failed)
    end

    it(rule .. " counts from a timestamp that was accepted before the switch", function()
      local topic, store = support.topic(config)
      local ahead = support.now + DAY
      assert(topic:append("k", "first", { timestamp = ahead }))
      assert(topic:append("k", "second", { timestamp = ahead }))
      assert(topic:roll())
      assert(topic:alter { message_timestamp_type = "LogAppendTime" })
      for _, now in ipairs { ahead - DAY / 2, ahead + 10 * MINUTE - 1 } do
        support.now = now
        clean_up(topic, store)
        assert.equal("first", first_value(topic))
      end
      support.now = support.now + 2
      clean_up(topic, store)
      assert.are_not.equal("first", first_value(topic))
    end)

    it(rule .. " does not wait for a time that a wrong clock has written", function()
      local topic, store = support.topic(config)
      assert(topic:alter { message_timestamp_type = "LogAppendTime" })
      support.now = support.now + DAY
      assert(topic:append("k", "first"))
      support.now = support.now - DAY
      for _ = 1, 15 do
        support.now = support.now + 10 * MINUTE
        clean_up(topic, store)
      end
      assert.are_not.equal("first", first_value(topic))
    end)
  end
end)
