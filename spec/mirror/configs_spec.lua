-- The configs of a topic that a copy or a mirror creates, and the warnings about another one.
local inheritance = require "sediment.copy.configs.inheritance"
local scripts = require "scripts"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local MIB, HOUR, DAY = 1024 * 1024, 3600000, 86400000
local DEFAULT, FOREVER = {}, {}

-- The source's value. A copy and a mirror get it too, unless the row says otherwise.
local ROWS = {
  ["cleanup.policy"] = { "compact" },
  ["retention.ms"] = { DAY },
  ["retention.bytes"] = { 100 * MIB, shared = DEFAULT },
  ["retention.groups"] = { "readers", copy = DEFAULT, mirror = DEFAULT },
  ["delete.retention.ms"] = { HOUR },
  ["min.compaction.lag.ms"] = { HOUR },
  ["max.compaction.lag.ms"] = { HOUR },
  ["min.cleanable.dirty.ratio"] = { 0.25 },
  ["key.expiry"] = { true },
  ["format"] = { "json" },
  ["key.format"] = { "tuple" },
  ["kind"] = { "table", policy = "compact" },
  ["partitioner"] = { "crc32" },
  ["policy.script"] = { "script", policy = "compact" },
  ["policy.interval.ms"] = { DAY },
  ["max.message.bytes"] = { 1000, mirror = 17 * MIB },
  ["segment.bytes"] = { 2000, mirror = 17 * MIB },
  ["message.timestamp.type"] = { "LogAppendTime", mirror = "CreateTime" },
  ["message.timestamp.before.max.ms"] = { HOUR, mirror = FOREVER },
  ["message.timestamp.after.max.ms"] = { 1000, mirror = FOREVER },
  ["compression.type"] = { "gzip" },
  ["compression.gzip.level"] = { 1 },
  ["compression.lz4.level"] = { 1 },
  ["compression.zstd.level"] = { 1 },
  ["segment.ms"] = { HOUR },
  ["segment.jitter.ms"] = { 1000 },
  ["segment.index.bytes"] = { MIB },
  ["index.interval.bytes"] = { 100 },
  ["preallocate"] = { true },
  ["file.delete.delay.ms"] = { 1000 },
  ["flush.messages"] = { 10 },
  ["flush.ms"] = { 1000 },
  ["remote.storage.enable"] = { true, is_tiered = true },
  ["remote.log.copy.disable"] = { true, is_tiered = true },
  ["remote.log.delete.on.disable"] = { true, is_tiered = true },
  ["local.retention.ms"] = { HOUR, is_tiered = true },
  ["local.retention.bytes"] = { MIB, is_tiered = true },
}

describe("the target of a copy or a mirror", function()
  before_each(function() support.now = sediment.now() end)
  after_each(function() support.cleanup() end)

  local function new_site(row, config)
    local tier = row.is_tiered and { ["remote.storage.url"] = "file://" .. support.path() } or nil
    local site = sites.new(nil, { options = tier })
    assert(site.store:policy("script", 'return { key = function() return "keep", 3 end }'))
    site.topic = config and assert(site.store:topic("t", config))
    return site
  end

  it("has a rule and a test for every config", function()
    for name in pairs(assert(sites.new({}).topic:config())) do
      assert(inheritance.CONFIGS[name] and ROWS[name], name)
    end
  end)

  for name, row in pairs(ROWS) do
    it("follows the rule for " .. name, function()
      local config = { ["cleanup.policy"] = row.policy }
      config[name] = row[1]
      local source = new_site(row, config)
      for _, kind in ipairs { "copy", "mirror", "shared" } do
        local target = new_site(row)
        if kind == "copy" then
          assert.equal(0, select(2, sites.copy(source, target)))
        else
          local stats = sites.mirror(source, target, kind == "shared" and "id" or nil)
          assert.same({}, stats.warnings)
        end
        local wanted = row[kind] or kind == "shared" and row.mirror or row[1]
        local found = assert(target.topic:describe())[name]
        assert.equal(wanted ~= DEFAULT, found.source == "topic", kind)
        if wanted == FOREVER then
          assert.is_true(found.value > 2 ^ 62)
        elseif wanted ~= DEFAULT then
          assert.equal(wanted, found.value, kind)
        end
      end
    end)
  end

  it("gets the source's saved defaults that decide about deletion", function()
    local defaults = {}
    for _, name in ipairs {
      "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
      "min.compaction.lag.ms", "max.compaction.lag.ms",
    } do
      defaults[name] = ROWS[name][1]
    end
    local source = sites.new {}
    assert(source.store:set_defaults(defaults))
    for _, send in ipairs { sites.copy, sites.mirror } do
      local target = sites.new()
      send(source, target)
      for name, value in pairs(defaults) do assert.equal(value, target.topic:config()[name]) end
    end
  end)

  it("gets the source's built-in retention, whatever the target's default is", function()
    local source = sites.new {}
    for _, send in ipairs { sites.copy, sites.mirror } do
      local target = sites.new()
      assert(target.store:set_defaults { retention_ms = HOUR })
      send(source, target)
      assert.equal(source.topic:config()["retention.ms"], target.topic:config()["retention.ms"])
    end
  end)

  it("gets a broker's default retention, even a short one", function()
    local heir = { own = {}, source = { ["retention.ms"] = HOUR }, is_cluster = false }
    assert.equal(HOUR, inheritance.configs(heir)["retention.ms"])
  end)

  it("gets a broker's default compaction, which makes the source ignore its retention", function()
    local source = { ["cleanup.policy"] = "compact", ["retention.ms"] = HOUR }
    local heir = { own = {}, source = source, is_cluster = false }
    assert.equal("compact", inheritance.configs(heir)["cleanup.policy"])
  end)

  it("has a topic for dead letters without retention", function()
    local source, target = sites.new {}, sites.new()
    assert(target.store:set_defaults { retention_ms = HOUR, retention_bytes = MIB })
    sites.mirror(source, target, "id", { dead_letter = "dead" })
    local config = assert(target.store:topic "dead"):config()
    assert.same({ -1, -1 }, { config["retention.ms"], config["retention.bytes"] })
  end)

  it("accepts old, large and stamped records from a mirror", function()
    local source =
      sites.new { max_message_bytes = 3 * MIB, message_timestamp_type = "LogAppendTime" }
    assert(source.topic:append("k", ("x"):rep(3 * MIB - 100)))
    assert(source.topic:alter { max_message_bytes = 1000, message_timestamp_before_max_ms = 1 })
    support.now = support.now + HOUR
    local target = sites.new()
    sites.mirror(source, target, ("i"):rep(200))
    assert.equal(support.now - HOUR, support.contents(target.topic, 0)[1].timestamp)
  end)

  for pattern, configs in pairs {
    ["keeps %(retention.ms=7d%)"] = {
        { cleanup_policy = "compact" }, { retention_ms = "7d" },
      },
    ["keeps %(retention.ms=1d%)"] = { {}, { retention_ms = DAY } },
    ["keeps %(retention.bytes=1000%)"] = { {}, { retention_bytes = 1000 } },
    ["keeps %(cleanup.policy=compact%)"] = { {}, { cleanup_policy = "compact" } },
    ["keeps %(delete.retention.ms=1h%)"] = {
      { cleanup_policy = "compact" }, { cleanup_policy = "compact", delete_retention_ms = HOUR },
    },
    ["keeps %(min.compaction.lag.ms="] = {
      { cleanup_policy = "compact", min_compaction_lag_ms = 1 }, { cleanup_policy = "compact" },
    },
    ["expired values later"] = {
      { cleanup_policy = "compact", key_expiry = true },
      { cleanup_policy = "compact", max_compaction_lag_ms = DAY },
    },
    ["replaces timestamps"] = { {}, { message_timestamp_type = "LogAppendTime" } },
    ["it has 3, and the source 2"] = { { partitions = 2 }, { partitions = 3 } },
    ["partitioner is crc32"] = { { partitions = 2 }, { partitions = 2, partitioner = "crc32" } },
  } do
    it("gets a mirror's warning: " .. pattern, function()
      local source, target = sites.new(configs[1]), sites.new(configs[2])
      assert(source.topic:append("k", "v"))
      for _ = 1, 2 do -- The second has nothing to send.
        local stats, logged = sites.mirror(source, target, "id")
        assert.equal(1, #stats.warnings)
        assert.matches(pattern, stats.warnings[1])
        assert.equal(1, select(2, logged:gsub("warning: ", "")))
      end
      assert.matches('\nsediment_mirror_warnings{group="id",topic="t"} 1\n', source.store:metrics())
    end)
  end

  it("gets a warning while either side's configs call for one", function()
    local source, target = sites.new { retention_ms = DAY }, sites.new { retention_ms = DAY }
    local mirror =
      assert(sediment.mirror { source = source.store, target = target.store, topic = "t" })
    local stderr = io.stderr
    finally(function() mirror:close(); rawset(io, "stderr", stderr) end)
    rawset(io, "stderr", { write = function() end })
    local function await(count)
      for _ = 1, 600 do
        assert(mirror:wait(60000))
        if #mirror:stats().warnings == count then return end
        assert(mirror:run(100))
      end
      error "the warnings have not changed"
    end
    await(0)
    assert(source.topic:alter { retention_ms = -1 })
    await(1)
    assert(target.topic:alter { retention_ms = -1 })
    await(0)
  end)

  it("needs no equal partitions for records without keys", function()
    local source = sites.new {}
    assert(source.topic:append(nil, "v"))
    assert.same({}, sites.mirror(source, sites.new { partitions = 3 }, "id").warnings)
  end)

  it("does not gain partitions silently if it is shared", function()
    local _, logged = sites.mirror(sites.new { partitions = 3 }, sites.new {}, "id")
    assert.matches("added partitions to the shared topic 't', which had 1", logged)
  end)

  it("gets a copy's warning where configs change or reject records", function()
    for pattern, configs in pairs {
      ["own timestamps"] = { { message_timestamp_type = "LogAppendTime" } },
      ["reject.*before.max.ms=1h"] = { { message_timestamp_before_max_ms = HOUR } },
      ["reject.*after.max.ms"] = { {}, { message_timestamp_after_max_ms = 1 } },
      ["reject.*max.message.bytes=1000"] = { {}, { max_message_bytes = 1000 } },
      ["will delete.*retention.ms=7d"] = {
        { cleanup_policy = "compact" }, { retention_ms = "7d" },
      },
      ["will delete.*cleanup.policy=compact"] = { {}, { cleanup_policy = "compact" } },
      ["does not delete them"] = { { key_expiry = true }, { key_expiry = false } },
    } do
      local said = sites.copy(sites.new(configs[1]), sites.new(configs[2]))
      assert.matches("warning: .*" .. pattern, said)
    end
  end)

  for title, case in pairs {
    ["no policy script"] = { "it lacks the source's policy script 'script'" },
    ["another script of that name"] = {
      "its policy script 'script' differs", text = 'return { key = function() return "keep" end }',
    },
  } do
    it("gets a warning if it has " .. title, function()
      local config = { cleanup_policy = "compact", policy_script = "script" }
      local source = new_site({}, config)
      local function new_target()
        local target = new_site({}, case.text and config or { cleanup_policy = "compact" })
        if case.text then assert(target.store:policy("script", case.text)) end
        return target
      end
      assert.matches(case[1], table.concat(sites.mirror(source, new_target()).warnings))
      assert.matches(case[1], (sites.copy(source, new_target())))
    end)
  end

  it("is no internal topic", function()
    local source, path = sites.new {}, support.path()
    for _, name in ipairs { "__consumer_offsets", "__sediment_mirrors", "__transaction_state" } do
      local _, said, status = scripts.sediment("/", "copy", source.path, "t", path, name)
      assert.same({ 2, "is internal" }, { status, said:match "is internal" })
    end
    assert.is_nil((io.open(path)))
  end)

  for _, codec in ipairs { "gzip", "snappy", "lz4", "zstd" } do
    it("keeps records compressed with " .. codec, function()
      local source = sites.new {}
      local records = {}
      for i = 1, 300 do records[i] = { key = "k" .. i, value = ("text "):rep(20) } end
      assert(source.topic:append_batch(records, { compression = codec }))
      for _, send in ipairs { sites.copy, sites.mirror } do
        local target = sites.new {}
        send(source, target)
        assert.is_true(sites.bytes(target) < 1.5 * sites.bytes(source))
      end
      local large = { { key = "large", value = ("text "):rep(MIB) } }
      assert(source.topic:append_batch(large, { compression = codec }))
      for _, send in ipairs { sites.copy, sites.mirror } do
        local target = sites.new {}
        send(source, target)
        assert.same(support.contents(source.topic, 0), support.contents(target.topic, 0))
      end
    end)
  end
end)
