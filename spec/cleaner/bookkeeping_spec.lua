-- The logs of commits, memos and queue states roll when they have doubled. Users' topics do not.
local core = require "sediment.core"
local support = require "support"

local KIB, OFFSETS = 1024, "__consumer_offsets"
local VIEWS = { group = "g", schema = 1, views = { v = { from = "t", map = tostring } } }

describe("a bookkeeping log", function()
  local path, store

  before_each(function()
    path, store = support.begin()
    assert(store:kv "t":put("a", "1"))
  end)
  after_each(support.cleanup)

  local function build()
    local job = assert(store:job(VIEWS))
    local done, message, code = job:wait()
    job:close()
    return done, message, code
  end

  local function size(name) return store:topic(name):stats().partitions[0].size end

  -- No job or queue reads these keys.
  local function pad(name, kib, keys)
    for i = 1, kib do assert(store:topic(name):append("~" .. i % (keys or 1), ("x"):rep(KIB))) end
  end

  local function shrinks(name)
    pad(name, 300)
    local before = size(name)
    assert.equal(0, store:maintain().failed)
    return size(name) < before
  end

  it("of commits is compacted above a minimum, and keeps the last one", function()
    local consumer = assert(store:consumer { group = "c", topics = { "t" } })
    local function commit(count)
      for i = 1, count do assert(consumer:commit { t = { [0] = i % 2 } }) end
      return store:maintain().rolled
    end
    assert.same({ 0, 1 }, { commit(1000), commit(4001) })
    assert(size(OFFSETS) < KIB)
    assert.equal(1, store:group "c".offsets.t[0].offset)
  end)

  it("of a job or a queue is compacted, but not a user's topic of such a name", function()
    assert(build() and store:queue("t", { group = "q" }):close())
    assert(store:kv "notes.memo")
    assert(store:topic("notes.state", { cleanup_policy = "compact", segment_bytes = "32MiB" }))
    for name, is_early in pairs {
      __sediment_jobs = true, ["v.memo"] = true, ["t.q.state"] = true,
      ["notes.memo"] = false, ["notes.state"] = false, v = false, t = false,
    } do
      assert.equal(is_early, shrinks(name), name)
    end
  end)

  it("is not what a job or a queue has rejected", function()
    assert(store:kv "v.memo":put("mine", "1") and store:kv "t.q.state":put("mine", "1"))
    assert.equal("policy", select(3, build()))
    assert.equal("exists", select(3, store:queue("t", { group = "q" })))
    assert.equal("table", store:topic("v.memo"):config().kind)
    assert.equal("table", store:topic("t.q.state"):config().kind)
  end)

  it("is still one in a backup, but not if a user recreates it", function()
    assert(build() and store:backup(path .. "2") and store:delete_topic "v.memo")
    assert(store:kv "v.memo")
    assert.is_false(shrinks "v.memo")
    store = support.open(path .. "2")
    assert(shrinks "v.memo")
  end)

  it("waits until it has doubled", function()
    assert(build())
    pad("v.memo", 600, 600)
    assert.equal(1, store:maintain().rolled)
    assert.is_false(shrinks "v.memo")
    pad("v.memo", 20)
    assert.is_true(shrinks "v.memo")
  end)

  it("keeps its tombstones for delete.retention.ms", function()
    assert(build() and store:topic "v.memo":append("~deleted", nil) and shrinks "v.memo")
    support.now = support.now + 3500000
    assert(shrinks "v.memo")
    assert.matches("~deleted-", support.words(store:topic "v.memo":records()), 1, true)
  end)

  for _, config in ipairs {
    { segment_bytes = "32MiB" }, { segment_ms = "1d" }, { max_compaction_lag_ms = "1d" },
    { min_compaction_lag_ms = "1m" }, { min_cleanable_dirty_ratio = 0.9 },
    { cleanup_policy = "compact,delete" },
  } do
    it("follows a changed " .. next(config), function()
      assert(build() and store:topic "v.memo":alter(config))
      pad("v.memo", 300)
      assert.equal(0, store:maintain().rolled)
    end)
  end

  it("rolls early under a store's default lag, which delays only its compaction", function()
    store = support.open(nil, { defaults = { min_compaction_lag_ms = "1m" } })
    assert(store:topic("t", {}))
    assert(store:consumer { group = "c", topics = { "t" } }:commit { t = { [0] = 0 } })
    assert.is_false(shrinks(OFFSETS))
    support.now = support.now + 60000
    assert.equal(1, store:maintain().cleaned)
  end)

  it("is never reported as overdue", function()
    local since = support.now
    assert(build() and store:delete_topic "v" and store:delete_topic "t")
    assert.is_nil((core.overdue_topic(store, since, since + 30 * 86400000)))
  end)

  it("is explained and planned by that rule", function()
    assert(build() and store:kv "v.memo2")
    local function first_run() return store:topic "v.memo":explain().partitions[1].runs[1] end
    assert.matches("doubled, above 262", first_run().reason)
    assert(first_run().not_after > support.now)
    pad("v.memo", 300)
    assert.equal(support.now, first_run().not_after)
    local estimates = {}
    for _, row in ipairs(require("sediment.admin.disk.capacity").plan(store).topics) do
      estimates[row.topic] = row.estimate
    end
    assert(estimates["v.memo"] < 4096 * KIB and estimates["v.memo2"] > 65536 * KIB)
  end)

  it("is compacted without any other maintenance for a single run", function()
    assert(build())
    pad("v.memo", 300)
    pad("t", 300)
    support.now = support.now + 30 * 86400000
    core.compact_bookkeeping(store)
    assert(size "v.memo" < 4 * KIB and size "t" > 300 * KIB)
  end)
end)
