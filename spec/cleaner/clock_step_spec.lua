-- A clock that steps back never shortens the life of what was written before the step.
local sediment = require "sediment"
local support = require "support"

local MINUTE, DAY = 60000, 86400000

describe("a clock that steps back and returns", function()
  after_each(support.cleanup)

  -- At each wrong time, the program appends and runs maintenance. It ends a minute after it began.
  local function boot(store, topic, times, roll, options)
    local right = support.now
    for i = 1, #times + 1 do
      if roll then assert(topic:roll()) end
      support.now = times[i] and times[i](right) or right + MINUTE
      assert(topic:append("k", "boot", options))
      assert.equal(0, store:maintain().failed)
    end
  end

  local function epoch(ms) return function() return ms end end
  local function ago(days) return function(right) return right - days * DAY end end

  local function count(topic, wanted)
    local n = 0
    for _, _, value in topic:records() do n = n + (value == wanted and 1 or 0) end
    return n
  end

  local ticking, repeated = {}, {}
  for i = 1, 20 do
    ticking[i], repeated[i] = epoch(i * MINUTE), i % 2 == 1 and epoch(MINUTE) or ago(10)
  end
  ticking[21] = ago(10)

  for history, times in pairs {
    ["through 1970"] = { epoch(MINUTE), ago(10) },
    ["in several steps"] = { epoch(MINUTE), ago(900), ago(400), ago(100), ago(30), ago(10) },
    ["after running in 1970"] = ticking,
    ["at every boot"] = repeated,
  } do
    for rule, config in pairs {
      retention = { retention_ms = "7d" },
      ["the compaction lag"] = { cleanup_policy = "compact", min_compaction_lag_ms = "7d" },
    } do
      it(history .. " does not shorten " .. rule, function()
        for _, roll in ipairs { true, false } do
          for _, options in ipairs { {}, { timestamp = -1 } } do
            local topic, store = support.topic(config)
            for _ = 1, 3 do assert(topic:append("k", "good", options)) end
            boot(store, topic, times, roll, options)
            assert(topic:roll() and store:maintain())
            assert.equal(3, count(topic, "good"))
            support.now = support.now + 8 * DAY
            assert(store:maintain())
            assert.equal(0, count(topic, "good"))
          end
        end
      end)
    end
  end

  it("does not age a segment without timestamps by its last append", function()
    local topic, store = support.topic { retention_ms = "7d" }
    local right = support.now
    assert(topic:append("k", "good", { timestamp = -1 }))
    support.now = MINUTE
    assert(topic:append("k", "boot", { timestamp = -1 }))
    assert(topic:append_batch { { key = "k", value = "boot", timestamp = -1 } })
    support.now = right
    assert.equal(0, store:maintain().segments)
  end)

  for _, step in ipairs { 30 * MINUTE, 3650 * DAY } do
    it("keeps a tombstone that was compacted " .. step .. " ms earlier", function()
      local topic = support.topic { cleanup_policy = "compact", delete_retention_ms = "10m" }
      assert(topic:append("k", "v") and topic:append("k", nil) and topic:roll())
      for _, case in ipairs { { -step, 1 }, { step + 10 * MINUTE - 1, 1 }, { 1, 0 } } do
        support.now = support.now + case[1]
        assert(topic:compact { force = true })
        assert.equal(case[2], count(topic, nil))
      end
    end)
  end

  it("keeps a group's commits", function()
    local options = { offsets_retention_minutes = "7d" }
    local topic, store = support.topic({ retention_ms = -1 }, { options = options })
    assert(topic:append("k", "v"))
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:poll() and consumer:commit())
    local right = support.now
    support.now = MINUTE
    assert(consumer:close() and store:maintain())
    support.now = right + MINUTE
    assert.equal(0, store:maintain().offsets_expired)
    support.now = right + 8 * DAY
    assert.equal(1, store:maintain().offsets_expired)
  end)

  it("keeps segments in the remote tier", function()
    local options = { ["remote.storage.url"] = "file://" .. support.foreign() }
    local config = { retention_ms = "7d", remote_storage_enable = true, local_retention_bytes = 0 }
    local topic, store = support.topic(config, { options = options })
    assert(topic:append("k", "good") and topic:roll() and store:maintain())
    assert.equal("remote", topic:segments()[1].tier)
    boot(store, topic, { epoch(MINUTE), ago(10) }, true)
    assert.equal(1, count(topic, "good"))
  end)
end)

describe("the system clock", function()
  after_each(support.cleanup)

  it("stamps no record earlier than a time read before its append", function()
    local store = assert(sediment.open(support.path(), { background = false }))
    finally(function() store:close() end)
    local topic = assert(store:topic("t", {}))
    local dates = assert(io.popen "while date +%s%3N; do sleep 0.001; done 2> /dev/null")
    local appends = {
      function() return topic:append("k", "v") end,
      function() return topic:append("k", "v", { headers = { h = "v" } }) end,
      function() return topic:append_batch { { key = "k", value = "v" } } end,
    }
    for i = 1, 90 do
      local before = tonumber(dates:read "*l")
      local offset = assert(appends[i % 3 + 1]())
      local _, _, _, timestamp = topic:records { from = offset }()
      assert.is_true(timestamp >= before)
    end
    dates:close()
  end)
end)
