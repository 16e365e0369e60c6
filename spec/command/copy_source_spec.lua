-- `sediment copy` resumes only from its own source, and follows that source's deletions and growth.
local disk = require "disk"
local Journal = require "sediment.copy.journal"
local scripts = require "scripts"
local support = require "support"

local COMPACTED = { cleanup_policy = "compact", delete_retention_ms = 0 }

describe("sediment copy", function()
  local directory, store

  before_each(function()
    support.now = os.time() * 1000
    directory = support.foreign()
    store = support.open(directory .. "from")
  end)
  after_each(support.cleanup)

  local function copy(at, ...) return scripts.sediment(directory, "copy", at, "t", "to", ...) end
  local function copies(...) return support.succeeded(copy("from", ...)) end
  local function target() return support.open(directory .. "to") end
  local function dump(path) return (scripts.sediment(directory, "dump", "t", "--store", path)) end

  local function fill(into, prefix, count, config)
    local topic = assert(into:topic("t", config or {}))
    for i = 1, count do assert(topic:append(prefix .. i, "v")) end
    return topic
  end

  local function rejects(from, reason)
    local before = support.words(target():topic("t"):records { partition = "all" })
    for _, flag in ipairs { "-q", "--no-verify" } do
      local _, complaint, status = copy(from, flag)
      assert.equal(1, status)
      assert.matches(reason, complaint)
    end
    assert.equal(before, support.words(target():topic("t"):records { partition = "all" }))
  end

  local function edit_journal(edit)
    local journal = assert(Journal.open { store = target(), name = "t" })
    local state = assert(journal:read(0))
    edit(state)
    assert(journal:write(0, state) and journal:close())
  end

  local function as_release_0_2(state) state.id, state.last, state.checked = nil, nil, nil end

  for release, edit in pairs { ["0.2"] = as_release_0_2, ["0.3"] = function() end } do
    describe("with the journal of " .. release, function()
      it("rejects a recreated topic and another store", function()
        fill(store, "old", 10)
        copies()
        edit_journal(edit)
        fill(support.open(directory .. "other"), "other", 15)
        rejects("other", "t%-0 is not the source that was copied")
        assert(store:delete_topic "t")
        fill(store, "new", 15)
        rejects("from", "another record at offset 9")
      end)

      it("resumes from a backup, unless that has diverged", function()
        fill(store, "a", 5)
        assert(store:backup(directory .. "early"))
        fill(store, "b", 5)
        copies()
        edit_journal(edit)
        assert(store:backup(directory .. "late"))
        fill(support.open(directory .. "early"), "c", 10)
        rejects("early", "another record at offset 9")
        fill(support.open(directory .. "late"), "c", 1)
        assert.matches(" 11 .*the same\n$", (support.succeeded(copy "late")))
      end)

      it("deletes the keys whose tombstones it has missed", function()
        local topic = fill(store, "k", 10, COMPACTED)
        copies()
        assert(topic:append("k1", nil) and topic:append("k10", nil) and topic:append("k2", "new"))
        support.purge(topic)
        edit_journal(edit)
        assert.matches("deleted 2 keys in the target", select(2, copies "--no-verify"))
        assert.equal(dump "from", dump "to")
        local said, complaint = copies "-q"
        assert.same({ "the same latest values", "" }, { said:match "the same[^\n]*", complaint })
        support.purge(target():topic "t")
        assert.matches("the same", (copies()))
      end)
    end)
  end

  it("rejects another source whose last copied record is equal", function()
    assert(fill(store, "old", 10):append("last", "v"))
    copies()
    assert(store:delete_topic "t" and fill(store, "new", 10):append("last", "v"))
    rejects("from", "differ from the target's 11")
  end)

  it("reports a backup that has diverged before an equal last record", function()
    fill(store, "a", 5)
    assert(store:backup(directory .. "early") and fill(store, "b", 5):append("last", "v"))
    copies()
    assert(fill(support.open(directory .. "early"), "c", 5):append("last", "v"))
    local _, complaint, status = copy "early"
    assert.same({ 1, "offset 5" }, { status, complaint:match "offset %d+" })
  end)

  it("rejects a diverged backup after the target has deleted its records", function()
    fill(store, "a", 5)
    assert(store:backup(directory .. "early") and fill(store, "b", 5):delete_records(2))
    copies()
    assert(target():topic("t"):delete_records(8))
    fill(support.open(directory .. "early"), "c", 10)
    rejects("early", "another record at offset 9")
  end)

  it("rejects a backup that no longer has the last copied record", function()
    fill(store, "a", 5)
    assert(store:backup(directory .. "early") and fill(store, "b", 5))
    copies()
    assert(fill(support.open(directory .. "early"), "c", 6):delete_records(10))
    rejects("early", "no longer has offset 9")
    assert(store:backup(directory .. "late"))
    local late = fill(support.open(directory .. "late"), "c", 2)
    support.succeeded(copy "late")
    assert(late:append("k", "v") and late:delete_records(12))
    support.succeeded(copy "late")
    assert.equal(13, target():topic("t"):latest())
  end)

  it("resumes from the same records in a directory or an import", function()
    local topic = fill(store, "a", 5)
    copies()
    assert(topic:append("k", "v") and topic:delete_records(2) and store:close())
    assert.matches("2 records no longer in the source", (support.succeeded(copy "from/t-0")))
    local imported = support.open(directory .. "imported")
    assert(imported:import("t", directory .. "from/t-0") and imported:topic("t"):append("k", "w"))
    assert.not_matches("the same", (support.succeeded(copy "imported")))
    assert.equal(7, target():topic("t"):latest())
  end)

  it("takes another source if nothing was copied", function()
    fill(store, "old", 0)
    copies()
    assert(store:delete_topic "t")
    support.same_contents(fill(store, "new", 3), copies() and target():topic "t")
  end)

  it("deletes an erased key, and still maps a group's offset", function()
    local topic = fill(store, "k", 5, { cleanup_policy = "compact" })
    copies()
    assert(topic:erase "k2")
    support.now = support.now + 2 * 86400000
    support.purge(topic)
    local consumer = store:consumer { group = "g", topics = { "t" } }
    assert(consumer:commit { t = { [0] = 3 } } and consumer:close())
    assert.matches("group g: partition 0: 3 %-> 3", (copies("--group", "g")))
    assert.equal(dump "from", dump "to")
  end)

  it("finishes deletions that were interrupted", function()
    local topic = fill(store, "k", 5, COMPACTED)
    copies()
    assert(topic:append("k1", nil) and topic:append("k2", nil))
    support.purge(topic)
    edit_journal(function(state) state.deleting = 2 end)
    assert(target():topic("t"):append("k1", nil))
    assert.matches("deleted 1 key", select(2, copies()))
    assert.same({ dump "from", 7 }, { dump "to", target():topic("t"):latest() })
  end)

  for _, removers in ipairs { { "from" }, { "to" }, { "from", "to" } } do
    it("accepts events that were erased in " .. table.concat(removers, " and "), function()
      local topic = fill(store, "k", 3)
      assert(topic:append(nil, "keyless") and topic:append("k2", "last"))
      local consumer = assert(store:consumer { group = "g", topics = { "t" } })
      assert(consumer:commit { t = { [0] = 1 } } and consumer:close())
      copies()
      local topics, erased = { from = topic, to = target():topic "t" }, { from = "k2", to = "k3" }
      for _, side in ipairs(removers) do assert(topics[side]:erase(erased[side])) end
      assert.matches("matches except for", (copies()))
      assert(topic:append("k4", "v"))
      assert.matches("matches except for", (copies("--group", "g")))
      assert.equal("k4", topics.to:record(5).key)
    end)
  end

  it("keeps what only the source's retention has deleted", function()
    local topic = store:topic("t", {
      cleanup_policy = "compact,delete", retention_ms = "7d", delete_retention_ms = 0,
    })
    target():topic("t", COMPACTED)
    assert(topic:append("expired", "v", { timestamp = 1000 }) and topic:roll())
    fill(store, "k", 2)
    copies()
    assert(topic:retain().segments == 1 and topic:append("k1", nil))
    support.purge(topic)
    assert.matches("matches except for 1 key no longer in the source", (copies()))
    assert.equal("expired\tv\nk2\tv\n", dump "to")
  end)

  it("does not delete a key that lives on in another partition", function()
    local topic = store:topic("t", COMPACTED)
    assert(topic:append("k", "old", { timestamp = support.now - 2000 }))
    copies()
    assert(topic:append("k", nil, { timestamp = support.now - 1500 }))
    assert(topic:alter { partitions = 2 })
    assert(topic:append("k", "new", { partition = 1, timestamp = support.now - 3000 }))
    assert(topic:roll "all")
    support.purge(topic)
    assert.matches("deleted 1 key", select(2, copies()))
    assert.equal("new\n", (scripts.sediment(directory, "get", "t", "k", "--store", "to")))
  end)

  it("adds the partitions that its own source has gained", function()
    fill(store, "a", 5)
    assert(store:backup(directory .. "early"))
    copies()
    fill(support.open(directory .. "other"), "x", 50, { partitions = 3 })
    rejects("other", "is not the source")
    assert.equal(1, target():topic("t"):partitions())
    local topic = store:topic("t", { partitions = 3 })
    assert(topic:append("k", "v", { partition = 2 }))
    assert.matches("the target now has 3 partitions", select(2, copies()))
    support.same_contents(topic, target():topic "t")
    rejects("early", "the source has no such partition")
  end)

  it("compares a partition directory after compaction", function()
    local topic = fill(store, "k", 5, COMPACTED)
    assert(topic:flush())
    support.succeeded(copy "from/t-0")
    assert(topic:append("k1", nil))
    support.purge(topic)
    assert(store:close())
    assert.equal(0, disk.run(("rm '%sfrom/t-0/'sediment.*"):format(directory)))
    assert.matches("deleted 1 key", select(2, support.succeeded(copy "from/t-0")))
  end)
end)
