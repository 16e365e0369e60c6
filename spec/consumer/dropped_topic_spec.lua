-- The commits of a running group in a topic that it no longer reads.
local core = require "sediment.core"
local offsets = require "sediment.local.offsets"
local support = require "support"

local DAY = 86400000

describe("a commit in a dropped topic", function()
  local store, consumer

  local function join(...) return assert(store:consumer { group = "g", topics = { ... } }) end

  local function drop(config)
    assert(store:topic("kept", {}):append("k", "v") and store:topic("old", config):append("k", "v"))
    local both = join("kept", "old")
    assert(both:poll() and both:commit() and both:close())
    consumer = join "kept"
  end

  local function expired_after(days)
    support.now = support.now + days * DAY
    return assert(store:maintain()).offsets_expired
  end

  before_each(function()
    local options = { offsets_retention_check_interval_ms = 1 }
    store = support.open(support.path(), { options = options })
  end)
  after_each(support.cleanup)

  it("expires a week after it was made, and leaves the metrics", function()
    drop {}
    assert.same({ 0, 1, 0 }, { expired_after(6), expired_after(1), expired_after(30) })
    assert.equal(1, store:group("g").offsets.kept[0].offset)
    assert.no_matches('consumer_group[^\n]*topic="old"', store:metrics())
  end)

  it("expires while the group only polls", function()
    drop {}
    support.now = support.now + 8 * DAY
    assert(consumer:poll())
    core.sleep_ms(3)
    assert(consumer:poll())
    assert.is_nil(store:group("g").offsets.old)
  end)

  it("is kept for another member that returns to the topic", function()
    drop {}
    support.now = support.now + 8 * DAY
    core.sleep_ms(3)
    local other = join "old"
    assert.equal(0, expired_after(30))
    assert.equal(1, (other:committed("old", 0)))
  end)

  it("is kept for a member that comes every day and finds no new record", function()
    drop {}
    for _ = 1, 10 do
      assert(join("old"):close())
      assert.equal(0, expired_after(1))
    end
    assert.equal(1, expired_after(6))
  end)

  it("is kept for such a member if it never meets the others", function()
    drop {}
    for _ = 1, 10 do
      assert(consumer:close() and join("old"):close())
      consumer = join "kept"
      assert.equal(0, expired_after(1))
    end
  end)

  it("is kept for a week after a member that was idle for longer has left", function()
    drop {}
    local idle = join "old"
    assert.equal(0, expired_after(30))
    assert(idle:close())
    assert.same({ 0, 1 }, { expired_after(6), expired_after(1) })
  end)

  it("is kept for a group of retention.groups", function()
    drop { retention_groups = { "g" } }
    assert.equal(0, expired_after(30))
  end)

  it("is kept for a job", function()
    offsets.make_permanent(store, "g")
    drop {}
    core.life(store).permanent_groups = nil -- Another process maintains the store.
    assert.equal(0, expired_after(30))
  end)
end)
