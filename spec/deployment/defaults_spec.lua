local disk = require "disk"
local sandbox = require "deployment.sandbox"
local support = require "support"

local MAINTAIN_LATER = "now = now + 30 * 86400000 print(open():maintain().segments)"

describe("saved defaults", function()
  local box, store, topic
  before_each(function()
    box = sandbox.new()
    store = support.open(box.path, { defaults = { retention_ms = -1 } })
    topic = store:topic("t", {})
    topic:append("k", "v")
  end)
  after_each(support.cleanup)

  it("hold for a process that gives none", function()
    assert.equal("0", box:lua(MAINTAIN_LATER))
    box:lua "open { defaults = { retention_ms = '7d' } }:topic 't'"
    store:close()
    assert.equal("1", box:lua(MAINTAIN_LATER))
  end)

  it("merge key by key, and reach open handles", function()
    box:lua "open { defaults = { cleanup_policy = 'compact' } }:topic 't'"
    assert.same({ value = "compact", source = "store" }, topic:describe()["cleanup.policy"])
    support.open(box.path, { defaults = { segment_ms = "1s" } })
    assert.equal(1000, topic:config()["segment.ms"])
    assert.same({ ["retention.ms"] = -1, ["cleanup.policy"] = "compact", ["segment.ms"] = 1000 },
      store:defaults())
  end)

  it("can be unset, all or none", function()
    assert.matches("retention_mss",
      support.raised(store.unset_defaults, store, { "retention_ms", "retention_mss" }))
    assert.matches("array", support.raised(store.unset_defaults, store, { retention_ms = true }))
    assert.same({ ["retention.ms"] = -1 }, store:defaults())
    assert.is_true(store:unset_defaults { "retention_ms", "segment.ms" })
    assert.same({}, store:defaults())
    assert.is_nil(disk.read(box.path .. "/sediment.topics"):find "default ")
  end)

  it("are not changed by a read-only open", function()
    local reader = support.open(box.path, { readonly = true, defaults = { retention_ms = 5 } })
    assert.equal(5, reader:topic "t":config()["retention.ms"])
    assert.equal("readonly", select(3, reader:unset_defaults { "retention.ms" }))
    assert.same({ ["retention.ms"] = -1 }, reader:defaults())
  end)

  it("are part of a backup", function()
    assert(store:backup(box.path .. "-copy"))
    assert.same({ ["retention.ms"] = -1 }, support.open(box.path .. "-copy"):defaults())
  end)

  it("include offsets.retention.minutes", function()
    local consumer = store:consumer { group = "g", topics = { "t" } }
    assert(consumer:poll() and consumer:commit() and consumer:close())
    box:lua "open { options = { offsets_retention_minutes = 525600 } }"
    local function groups_a_month_later()
      for _ = 1, 2 do
        support.now = support.now + 15 * 86400000
        store:maintain()
      end
      return store:groups()
    end
    assert.same({ "g" }, groups_a_month_later())
    assert.equal(525600, store:defaults()["offsets.retention.minutes"])
    assert(store:unset_defaults { "offsets.retention.minutes" })
    assert.same({ "g" }, groups_a_month_later())
    box:lua "open { options = { offsets_retention_minutes = 10080 } }"
    assert.same({}, groups_a_month_later())
  end)

  it("never make a topic unusable for other processes", function()
    topic:alter { min_compaction_lag_ms = 1000 }
    assert.equal("", box:lua "open { defaults = { max_compaction_lag_ms = 10, segment_ms = 5 } }")
    assert.equal(1, topic:append("k", "v"))
    assert.same({ ["retention.ms"] = -1, ["segment.ms"] = 5 }, store:defaults())
  end)

  it("reject a default that contradicts a saved one", function()
    box:lua "open { defaults = { min_compaction_lag_ms = 1000 } }"
    assert.matches("saved defaults", box:lua "open { defaults = { max_compaction_lag_ms = 10 } }")
    assert.equal(1, topic:append("k", "v"))
  end)
end)
