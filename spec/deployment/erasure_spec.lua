local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("a deleted value", function()
  local path, store, topic

  local function files_with_it() return scripts.shell("grep -rl SECRET " .. scripts.quote(path)) end

  local function maintain_for_days()
    for _ = 1, 4 do
      support.now = support.now + 86400001
      assert.is_nil(store:maintain().reason)
    end
  end

  before_each(function()
    path, store = support.begin()
    topic = store:topic("t",
      { cleanup_policy = "compact,delete", retention_ms = -1, max_compaction_lag_ms = "1h" })
    topic:append("kept", ("v"):rep(500))
    topic:append("gone", "SECRET")
    assert(store:table("t", { snapshot = true }):close())
    assert(store:table("t", { snapshot = "named", decode = function(v) return { v } end }):close())
    assert(store:table("t", { shared = true }):close())
    assert.matches("sediment.table", files_with_it())
  end)
  after_each(support.cleanup)

  for name, delete in pairs {
    ["a tombstone"] = function() return topic:append "gone" end,
    ["a superseded tombstone"] = function()
      return topic:append "gone" and topic:append("gone", "new")
    end,
    delete_records = function() return topic:delete_records(2) end,
    ["delete_records within a segment"] = function()
      topic:alter { cleanup_policy = "delete", segment_ms = 1 }
      return topic:append("later", "v") and topic:delete_records(2)
    end,
    retention = function() return topic:alter { retention_ms = "1h" } end,
    delete_topic = function() return store:delete_topic "t" end,
  } do
    it("is eventually in no file after " .. name, function()
      assert(delete())
      maintain_for_days()
      assert.equal("", files_with_it())
    end)
  end

  it("is erased from a segment once, and the rest is unchanged", function()
    topic:alter { cleanup_policy = "delete", segment_ms = 1 }
    assert(topic:append(nil, "keyless") and topic:append "kept" and topic:delete_records(2))
    maintain_for_days()
    local erased = disk.fingerprint(path .. "/t-0", "sediment.control")
    maintain_for_days()
    assert.equal(erased, disk.fingerprint(path .. "/t-0", "sediment.control"))
    assert.equal("nil=keyless kept-", support.words(topic:records()))
    assert.is_nil(disk.batches(disk.read(topic:segments()[1].path))[1].horizon)
    assert.same({}, store:verify().problems)
  end)

  it("does not stay in an unfinished or corrupt snapshot", function()
    local file = path .. "/" .. disk.list(path, "sediment.table")[1]
    local bytes = disk.read(file)
    disk.write(file .. "-unfinished.tmp", bytes)
    disk.write(file .. "-corrupt", bytes:sub(1, -2))
    disk.write(file .. "-headless", bytes:sub(2))
    topic:append "gone"
    maintain_for_days()
    assert.equal("", files_with_it())
  end)

  it("is still reported as deleted to a table that restarts", function()
    topic:append "gone"
    maintain_for_days()
    local deleted = {}
    local state = store:table("t", { snapshot = true, on_change = function(key, new, old)
      if new == nil then deleted[key] = old end
    end })
    assert.same({ gone = false }, deleted)
    assert.same({ "resync", 1, 500 }, { state:stats().note_code, state:count(), #state:get "kept" })
  end)

  it("is the only reason to discard a snapshot", function()
    maintain_for_days()
    assert.equal("snapshot", store:table("t", { snapshot = true }):stats().origin)
  end)
end)
