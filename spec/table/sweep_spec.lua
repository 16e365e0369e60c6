-- Maintenance turns expired keys into tombstones, and then removes their values from the disk.
local disk = require "disk"
local of = require "state"
local sediment = require "sediment"
local support = require "support"
local suspended = require "suspended"

local HOUR, DAY = 3600000, 86400000

describe("the sweep", function()
  local path, store, topic
  before_each(function() path, store, topic = support.begin { cleanup_policy = "compact" } end)
  after_each(support.cleanup)

  local function maintain_after(ms)
    support.now = support.now + ms
    assert.equal(0, assert(store:maintain()).failed)
  end

  it("appends one tombstone at the deadline, without an open table", function()
    assert(topic:append("a", "1", { ttl = "10ms" }) and topic:append("b", "1", { ttl = "20ms" }))
    assert(topic:append("renewed", "1", { ttl = "10ms" }) and topic:append("renewed", "2"))
    maintain_after(9)
    assert.equal(4, topic:latest())
    maintain_after(6)
    maintain_after(1)
    assert.equal("a-", support.words(topic:records { from = 4 }))
    assert.equal(support.now - 6, support.collect(topic:records { from = 4 })[1].timestamp)
    assert.same({ { "sediment.expired" } }, select(5, topic:records { from = 4 }()))
  end)

  it("reaches count and on_change", function()
    local options, heard = of.listener()
    local state = assert(store:table("t", options))
    assert(state:put("a", "1", { ttl = "10ms" }))
    maintain_after(10)
    assert(state:update())
    assert.same({ "a:nil>1 a:1>nil", 0 }, { heard(), state:count() })
  end)

  it("deletes the key in all its partitions", function()
    assert(topic:alter { partitions = 3, delete_retention_ms = 0 })
    assert(topic:append("a", "old", { partition = 2, timestamp = support.now - 1 }))
    assert(topic:append("a", "new", { partition = 0, ttl = "10ms" }))
    for _ = 1, 4 do maintain_after(2 * HOUR) end
    assert.equal("", support.words(topic:records { partition = "all" }))
  end)

  it("stays within the topic's limit on old timestamps", function()
    assert(topic:alter { message_timestamp_before_max_ms = 5 })
    assert(topic:append("a", "1", { ttl = "10ms" }))
    maintain_after(100)
    assert.equal("a=1 a-", support.words(topic:records()))
  end)

  it("is turned on by the first ttl, unless key.expiry is false", function()
    local off = assert(store:topic("off", { cleanup_policy = "compact", key_expiry = false }))
    assert(off:append("a", "1", { ttl = "1ms" }) and topic:append("a", "1", { ttl = "1ms" }))
    maintain_after(1)
    assert.same({ 1, 2 }, { off:latest(), topic:latest() })
    assert.same({ true, HOUR }, { topic:config()["key.expiry"],
      topic:config()["max.compaction.lag.ms"] })
    assert(topic:alter { min_compaction_lag_ms = "1d" })
    assert.equal(DAY, topic:config()["max.compaction.lag.ms"])
  end)

  it("leaves no value on the disk after the bound, and no key after the tombstones", function()
    for i = 1, 20000 do assert(topic:append("key" .. i, "secret" .. i, { ttl = "1m" })) end
    assert(topic:append("kept", "v"))
    assert(assert(store:table("t", { snapshot = true })):close())
    local function files_with(word)
      return (io.popen(("grep -rlaF %s '%s'"):format(word, path)):read "*a":gsub("[^\n]*/", ""))
    end
    maintain_after(60000)
    maintain_after(HOUR)
    maintain_after(60000)
    assert.matches("^sediment%.table%-[^.]*\n$", files_with "secret")
    maintain_after(DAY)
    maintain_after(60000)
    assert.equal("", files_with "secret")
    assert.equal("kept=v", support.words(topic:records()))
    assert.is_true(assert(store:table("t", { shared = true })):stats().file_bytes < 100000)
  end)

  it("rebuilds a corrupt table", function()
    for i = 1, 100 do assert(topic:append(i, "secret", { ttl = "10ms" })) end
    maintain_after(0)
    local file = path .. "/" .. disk.list(path, "sediment.table-")[1]
    disk.write(file, (disk.read(file):gsub("secret", "secreT")))
    maintain_after(10)
    assert.equal(200, topic:latest())
  end)

  it("reports a suspended holder of the table's lock", function()
    assert(topic:append("a", "1", { ttl = "10ms" }))
    local holder = suspended.in_table(path)
    finally(holder.kill)
    assert(topic:append("b", "1"))
    support.now = support.now + 10
    assert.equal(1, assert(store:maintain()).failed)
    holder.kill()
    maintain_after(0)
    assert.equal(2, assert(store:table "t"):count())
  end)
end)

describe("the sweep with the real clock", function()
  after_each(support.cleanup)

  it("runs in the background, also for a recreated topic", function()
    local store = assert(sediment.open(support.path(), { options = { linger_ms = 20 } }))
    for _ = 1, 2 do
      local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
      for round = 1, 2 do
        assert(topic:append("a", "1", { ttl = "50ms" }))
        assert(topic:wait(2 * round - 1, 60000))
      end
      assert.equal("a=1 a- a=1 a-", support.words(topic:records()))
      assert(store:delete_topic "t")
    end
    assert(store:close())
  end)

  it("never deletes a value that replaces an expired one", function()
    local path = support.path()
    local store = assert(sediment.open(path, { background = false }))
    local topic = assert(store:topic("t", { retention_ms = -1, key_expiry = true }))
    local sweepers = {}
    finally(function() assert(store:topic("done", {}) and store:close()) end)
    for i = 1, 2 do
      sweepers[i] = support.launch(path .. "/../sweeper" .. i .. ".lua", [[
        local store = assert(require("sediment").open(..., { background = false }))
        repeat assert(store:maintain()) until store:topic "done"
        print "done"
      ]], path)
    end
    local expired, tombstones, state = { headers = { ["sediment.expires"] = 1 } }, 0, {}
    local from = 0
    for _ = 1, 30 do
      for i = 1, 500 do assert(topic:append(i, "expired", expired)) end
      topic:wait(topic:latest(), 1000) -- A sweeper has begun.
      for i = 500, 1, -1 do assert(topic:append(i, "live")) end
      for offset, key, value in topic:records { from = from } do
        if not value then assert.equal("expired", state[key]) end
        state[key], from, tombstones = value, offset + 1, tombstones + (value and 0 or 1)
      end
    end
    assert(tombstones > 0 and store:topic("done", {}))
    for _, pipe in ipairs(sweepers) do assert.equal("done", pipe:read "*l") end
    assert.equal(500, assert(store:table "t"):count())
  end)
end)
