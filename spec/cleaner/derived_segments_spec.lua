-- segment.bytes and segment.ms follow from a retention that someone has set.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local MINUTE, HOUR, DAY, MIB = 60000, 3600000, 86400000, 1048576

local function shown(topic, name)
  local entry = topic:describe()[name]
  return ("%.0f %s"):format(entry.value, entry.source)
end

local function derived(value) return ("%.0f derived"):format(value) end

local function tiered(config)
  local path = support.path()
  local store = support.open(path, { options = { remote_storage_url = "file://" .. path .. "-t" } })
  config.remote_storage_enable = true
  return assert(store:topic("t", config))
end

describe("derived segments", function()
  after_each(support.cleanup)

  local CASES = {
    { { retention_ms = "4h", retention_bytes = "160MiB" }, derived(HOUR), derived(10 * MIB) },
    { { retention_ms = 0, retention_bytes = 0 }, derived(MINUTE), derived(1048588) },
    { { retention_ms = 0, retention_groups = "g" }, derived(15 * MINUTE), "1073741824 default" },
    { { retention_ms = "1000d", retention_bytes = "1000GB" }, "604800000 default" },
    { { retention_ms = "4h", cleanup_policy = "compact" }, "604800000 default" },
    { { retention_ms = "4h", segment_ms = "7d" }, "604800000 topic" },
  }

  it("stay between their floors and the built-in values", function()
    for _, case in ipairs(CASES) do
      local topic = support.topic(case[1])
      assert.equal(case[2], shown(topic, "segment.ms"))
      assert.equal(case[3] or "1073741824 default", shown(topic, "segment.bytes"))
    end
  end)

  it("follow the store's defaults, and later changes", function()
    local topic, store = support.topic()
    assert(store:set_defaults { retention_ms = "8h", retention_bytes = "1GiB" })
    assert.equal(derived(2 * HOUR), shown(topic, "segment.ms"))
    assert.equal(derived(64 * MIB), shown(topic, "segment.bytes"))
    assert(store:set_defaults { store_max_bytes = "128MiB", segment_ms = "1d" })
    assert.equal(derived(2 * MIB), shown(topic, "segment.bytes"))
    assert.equal("86400000 store", shown(topic, "segment.ms"))
    assert(topic:alter { retention_bytes = -1 })
    assert.equal("1073741824 default", shown(topic, "segment.bytes"))
  end)

  it("follow from 7 days that a program passes as a default", function()
    local topic = support.topic(nil, { defaults = { retention_ms = "7d" } })
    assert.equal(derived(42 * HOUR), shown(topic, "segment.ms"))
  end)

  it("follow the local retention of a tiered topic", function()
    local topic = tiered { local_retention_ms = "4h", local_retention_bytes = "160MiB" }
    assert.equal(derived(HOUR), shown(topic, "segment.ms"))
    assert.equal(derived(10 * MIB), shown(topic, "segment.bytes"))
  end)

  it("take every record that max.message.bytes allows", function()
    local topic = support.topic { retention_bytes = 1000 }
    assert(topic:append("k", ("x"):rep(MIB - 100)))
    assert(require "sediment.topic.size_limits"(topic, 3 * MIB, function() end))
    assert(topic:append("k", ("x"):rep(3 * MIB)))
    assert.equal(derived(4 * MIB), shown(topic, "segment.bytes"))
  end)

  it("keep a topic between its retention.bytes and a quarter more", function()
    local topic, store = support.topic { retention_bytes = "16MiB" }
    local value = ("x"):rep(100000)
    for round = 1, 40 do
      for _ = 1, 10 do assert(topic:append(nil, value)) end
      assert(store:maintain())
      local size = topic:stats().partitions[0].size
      assert(size <= 20 * MIB and size >= math.min(16 * MIB, round * 1000000), size)
    end
  end)

  it("keep a record for its retention.ms and a quarter more", function()
    local topic, store = support.topic { retention_ms = "1h" }
    for minutes = 1, 200 do
      support.now = support.now + MINUTE
      assert(topic:append("k", "v") and store:maintain())
      local count = topic:latest() - topic:earliest()
      assert(count <= 77 and count >= math.min(minutes, 61), count)
    end
  end)

  local function append_year(topic)
    for hour = 365 * 24, 0, -1 do
      assert(topic:append("k", "v", { timestamp = support.now - hour * HOUR }))
    end
    return #topic:segments()
  end

  it("do not split expired history", function()
    assert.is_true(append_year(support.topic { retention_ms = "1d" }) <= 6)
  end)

  it("do not split history that only a size limits", function()
    assert.is_true(append_year(support.topic { retention_bytes = "1GB" }) <= 3)
  end)

  it("split history that leaves the local disk only as its whole retention does", function()
    assert.is_true(append_year(tiered { local_retention_ms = "1d" }) <= 60)
  end)

  it("stay derived in a backup, a copy and a mirror", function()
    local path, store, topic = support.begin { retention_ms = "4h", retention_bytes = "320MiB" }
    assert(topic:append("k", "v") and store:backup(path .. "-backup"))
    local target = support.open()
    local mirror = assert(sediment.mirror { source = store, target = target, topic = "t" })
    assert(mirror:wait(20000) and mirror:close())
    local copied = path .. "-copy"
    support.succeeded(scripts.sediment(support.foreign(), "copy", path, "t", copied))
    for _, each in ipairs { support.open(path .. "-backup"), support.open(copied), target } do
      assert.equal(derived(HOUR), shown(each:topic "t", "segment.ms"))
      assert.equal(derived(20 * MIB), shown(each:topic "t", "segment.bytes"))
    end
  end)
end)

describe("sediment produce", function()
  after_each(support.cleanup)

  local function produce_after(ms)
    support.now = sediment.now() - ms
    local path, store = support.begin()
    for _, name in ipairs { "written", "other" } do
      local topic = assert(store:topic(name, { retention_ms = "1d" }))
      assert(topic:append("old", "v", { timestamp = support.now - 3 * DAY }))
    end
    assert(store:close())
    local directory = support.foreign()
    disk.write(directory .. "lines", "new\n")
    support.succeeded(scripts.sediment(directory, "produce", "written", "lines", "--store", path))
    store = support.open(path)
    return { store:topic("written"):earliest(), store:topic("other"):earliest() }
  end

  it("applies an overdue retention to its own topic alone", function()
    assert.same({ 1, 0 }, produce_after(HOUR))
  end)

  it("leaves a retention that is not overdue", function()
    assert.same({ 0, 0 }, produce_after(0))
  end)
end)
