-- Which configs are left out when a cluster rejects some. kafka/hosted_spec.lua uses a real broker.
local core = require "sediment.core"
local optional_limits = require "sediment.topic.optional_limits"
local set_aside = require "sediment.topic.set_aside"

local KV_TUNING = {
  "segment.bytes", "max.message.bytes", "flush.ms", "max.compaction.lag.ms", "delete.retention.ms",
}
local REJECTIONS = {
  ["a policy violation"] = function(name) return nil, name .. " is not allowed", "policy" end,
  ["an invalid config"] = function(name) error("create topic 't': invalid " .. name) end,
  ["a message without a name"] = function() return nil, "not allowed", "policy" end,
  ["a message with all names"] = function() return nil, table.concat(KV_TUNING, " "), "policy" end,
}

describe("optional limits", function()
  local attempts

  local function cluster(rejected, reject)
    attempts = 0
    return function(config)
      attempts = attempts + 1
      for _, name in ipairs(rejected) do
        if config[name] then return reject(name) end
      end
      return config
    end
  end

  for how, reject in pairs(REJECTIONS) do
    it("leave out only a kv's rejected configs after " .. how, function()
      for bits = 0, 31 do
        local rejected, expected = {}, core.kv_configs()
        for i, name in ipairs(KV_TUNING) do
          if bits % 2 ^ i >= 2 ^ (i - 1) then table.insert(rejected, name) end
        end
        for _, name in ipairs(rejected) do expected[name] = nil end
        assert.same(expected, (optional_limits(core.kv_configs(), cluster(rejected, reject))))
      end
    end)
  end

  it("need one attempt for each config that the cluster names", function()
    assert(optional_limits(core.kv_configs(), cluster(KV_TUNING, REJECTIONS["an invalid config"])))
    assert.equal(#KV_TUNING + 1, attempts)
  end)

  for name, value in pairs {
    ["cleanup.policy"] = "compact", ["retention.ms"] = -1, ["retention.bytes"] = -1, partitions = 3,
    ["delete.retention.ms"] = 86400001, ["min.compaction.lag.ms"] = 1, ["segment.ms"] = 1000,
  } do
    it("fail within 32 attempts rather than lose a needed " .. name, function()
      local config = core.kv_configs()
      config["flush.messages"], config[name] = 1, value
      local define = cluster({ name }, REJECTIONS["an invalid config"])
      assert.error_matches(function() optional_limits(config, define, "segment.ms") end, name)
      assert.is_true(attempts <= 32)
    end)
  end

  it("leave a rejected retention of dead letters to the cluster", function()
    for _, reject in pairs(REJECTIONS) do
      local define = cluster({ "retention.ms" }, reject)
      local config = set_aside.create(define, { segment_ms = 1 }, true)
      assert.same({ ["cleanup.policy"] = "delete", ["retention.bytes"] = -1, segment_ms = 1 },
        config)
      local ok, created = pcall(set_aside.create, define, { ["retention.ms"] = 1 }, true)
      assert.is_falsy(ok and created)
    end
  end)

  it("do not retry other failures", function()
    for _, fail in ipairs { error, function() return nil, "late", "timeout" end } do
      pcall(optional_limits, core.kv_configs(), cluster(KV_TUNING, fail))
      assert.equal(1, attempts)
    end
  end)
end)
