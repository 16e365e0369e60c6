-- A group without members keeps its commits, but tombstones wait for it for only a week.
local offsets = require "sediment.local.offsets"
local support = require "support"

local START, HOUR, DAY = support.now, 3600000, 86400000

describe("an idle group", function()
  local path, store, users, topic

  local function join() return assert(store:consumer { group = "g", topics = { "users" } }) end

  local function pass(count, step)
    for _ = 1, count do
      support.now = support.now + step
      local report = assert(store:maintain())
      assert.same({ 0, 0 }, { report.failed, report.offsets_expired })
    end
  end

  local function is_tombstone_held()
    assert(users:delete "a")
    pass(8, HOUR / 2)
    return support.words(topic:records()):find "a%-" ~= nil
  end

  before_each(function()
    path, store = support.begin()
    users, topic = assert(store:kv "users"), assert(store:topic "users")
    assert(users:put("a", "1") and users:put("b", "2"))
    local consumer = join()
    assert(consumer:commit { users = { [0] = { offset = 2, metadata = "mine" } } })
    assert(consumer:close())
  end)
  after_each(function()
    support.cleanup()
    support.now = START
  end)

  it("resumes from its commit after a year", function()
    local before = store:group "g"
    pass(12, 31 * DAY)
    assert.same(before, store:group "g")
    assert(users:put("c", "3"))
    local records = assert(join():poll())
    assert.same({ 1, "c" }, { #records, records[1].key })
  end)

  it("holds a tombstone in its first week", function()
    pass(6, DAY)
    assert.is_true(is_tombstone_held())
  end)

  it("holds none after that, and gets resync", function()
    pass(8, DAY)
    assert.is_false(is_tombstone_held())
    assert.equal("resync", select(3, join():poll()))
  end)

  it("holds tombstones again once a member has joined", function()
    pass(8, DAY)
    assert(join():close())
    assert.is_true(is_tombstone_held())
  end)

  it("keeps its commit while it reads another topic first", function()
    pass(30, DAY)
    assert(store:topic("other", {}))
    assert(store:consumer { group = "g", topics = { "other" } })
    pass(1, HOUR)
    assert.equal(2, store:group("g").offsets.users[0].offset)
  end)

  it("is marked only once", function()
    pass(8, DAY)
    local commits = assert(store:topic(offsets.TOPIC))
    local log_end = commits:latest()
    pass(3, 10 * DAY)
    assert.equal(log_end, commits:latest())
  end)

  it("expires once offsets.retention.minutes is set", function()
    pass(8, DAY)
    assert(store:close())
    store = support.open(path, { options = { offsets_retention_minutes = "7d" } })
    assert.equal(1, store:maintain().offsets_expired)
  end)
end)
