-- retention.groups: retention and compaction wait for the commits of the named groups.
local offsets = require "sediment.local.offsets"
local sediment = require "sediment"
local support = require "support"

local DAY = 86400000
local path, store, topic

local function begin(config, options)
  local given = { retention_groups = "a", retention_ms = 0, file_delete_delay_ms = 0 }
  for name, value in pairs(config or {}) do given[name] = value end
  path = support.path()
  store = support.open(path, options)
  topic = assert(store:topic("t", given))
end

-- Closed segments of ten records, which have all expired.
local function fill(segments, p)
  for _ = 1, segments do
    for i = 1, 10 do assert(topic:append("k" .. i, ("x"):rep(100), { partition = p })) end
    assert(topic:roll(p))
  end
  support.now = support.now + 1
end

local function commit(group, offset, p)
  local consumer = assert(store:consumer { group = group, topics = { "t" } })
  assert(consumer:commit { t = { [p or 0] = offset } })
  consumer:close()
end

local function put(group, offset, topic_id)
  assert(offsets.of_group(store, group):put {
    { topic = "t", partition = 0, offset = offset, topic_id = topic_id },
  })
end

local function retained(p)
  assert(topic:retain())
  return topic:earliest(p)
end

local function lost(group, records)
  return { group = group, topic = "t", partition = 0, records = records }
end

local function counted()
  return tonumber(store:metrics():match 'unread_deleted_records_total{topic="t"[^}]*} (%d+)')
end

local function eventually(condition)
  local deadline = os.time() + 60
  while not condition() do
    assert(os.time() < deadline, "timed out")
    os.execute "sleep 0.02"
  end
end

describe("retention.groups", function()
  after_each(support.cleanup)

  describe("as a config", function()
    it("takes text or a list, and survives a restart", function()
      begin()
      local long = ("g"):rep(398) .. ",h"
      for _, case in ipairs {
        { " a , b c,a", "a,b c" }, { "[x,y]", "x,y" }, { { "p", "größe", "r" }, "p,größe,r" },
        { {}, "" }, { "", "" }, { long, long },
      } do
        assert(topic:alter { retention_groups = case[1] })
        store:close()
        store = support.open(path)
        topic = store:topic "t"
        assert.equal(case[2], topic:config()["retention.groups"])
      end
    end)

    it("rejects bad names and a store default", function()
      begin()
      local many = {}
      for i = 1, 33 do many[i] = "g" .. i end
      for _, bad in ipairs {
        "a,,b", "a,", ",", "a\nb", "[a", "[[a]]", ("g"):rep(401), true, 7, many, { "a,b" }, { "" },
        { " a" }, { "[a]" }, { 1 }, { a = true }, { "a", x = "b" }, { "a\0b" },
      } do
        local message = support.raised(topic.alter, topic, { retention_groups = bad })
        assert.matches("retention.groups", message)
      end
      assert.equal("a", topic:config()["retention.groups"])
      local message = support.raised(store.set_defaults, store, { retention_groups = "a" })
      assert.matches("set it for each topic", message)
    end)
  end)

  describe("in retention by time", function()
    it("deletes only the segments that every named group has read", function()
      begin { retention_groups = "a,b" }
      fill(3)
      commit("other", 30)
      commit("a", 30)
      assert.equal(0, retained())
      commit("b", 19)
      assert.same({ 1, 10 }, { topic:retain().segments, topic:earliest() })
      commit("b", 20)
      assert.equal(20, retained())
      assert(topic:alter { retention_groups = "a" })
      assert.equal(30, retained())
      assert.equal(0, counted())
    end)

    it("still waits for retention.ms", function()
      begin { retention_ms = "1d" }
      fill(1)
      commit("a", 10)
      assert.equal(0, retained())
      support.now = support.now + DAY
      assert.equal(10, retained())
    end)

    it("deletes the active segment once all of it is read", function()
      begin()
      for _ = 1, 3 do topic:append("k", "v") end
      support.now = support.now + 1
      commit("a", 2)
      assert.same({ 0, "0" }, { retained(), support.bases(topic) })
      commit("a", 3)
      assert.same({ 3, "3" }, { retained(), support.bases(topic) })
    end)

    it("holds an added partition", function()
      begin()
      fill(1)
      assert(topic:alter { partitions = 2 })
      fill(1, 1)
      commit("a", 10)
      assert.same({ 10, 0 }, { retained(0), retained(1) })
    end)

    it("ignores a commit for an earlier topic of that name", function()
      begin()
      fill(2)
      commit("a", 20)
      assert.equal(20, retained())
      assert(store:delete_topic "t")
      topic = store:topic("t", { retention_groups = "a", retention_ms = 0 })
      fill(3)
      assert.equal(0, retained())
    end)

    it("ignores a commit past the log end, and one that it cannot decode", function()
      begin()
      fill(2)
      put("a", 21)
      assert.equal(0, retained())
      local value = offsets.value { offset = 20, timestamp = 1, topic_id = ("\0"):rep(16) }
      for size = 0, #value - 1 do
        store:topic(offsets.TOPIC):append(offsets.key("a", "t", 0), value:sub(1, size))
        assert.equal(0, retained())
      end
      store:topic(offsets.TOPIC):append(offsets.key("a", "t", 0), value)
      assert.equal(20, retained())
    end)

    it("follows a group that moves back or is deleted, even after a purge", function()
      begin { retention_ms = "1d" }
      fill(3)
      commit("a", 30)
      assert.equal(0, retained())
      commit("a", 10)
      support.now = support.now + DAY
      assert.equal(10, retained())
      assert(topic:alter { retention_ms = "1000d" })
      commit("a", 30)
      assert.equal(10, retained())
      assert(store:delete_group "a")
      support.purge(store:topic(offsets.TOPIC))
      assert(topic:alter { retention_ms = 0 })
      assert.equal(10, retained())
    end)

    it("follows the offsets topic when it grows or is recreated", function()
      begin({ retention_ms = "1d" }, { options = { ["offsets.topic.num.partitions"] = 2 } })
      fill(3)
      commit("a", 30)
      assert.equal(0, retained())
      assert(store:topic(offsets.TOPIC):alter { partitions = 5 })
      support.now = support.now + DAY
      commit("a", 10)
      assert.equal(10, retained())
      assert(store:delete_topic(offsets.TOPIC))
      commit("a", 20)
      assert.equal(20, retained())
    end)

    it("makes a commit durable before it deletes", function()
      begin()
      fill(1)
      commit("a", 10)
      local commits = store:topic(offsets.TOPIC)
      assert.equal(0, commits:stats().partitions[0].durable_offset)
      assert.equal(10, retained())
      assert.equal(commits:latest(), commits:stats().partitions[0].durable_offset)
    end)

    it("counts a transaction's commit", function()
      begin()
      fill(1)
      local out = store:topic("out", {})
      local consumer = store:consumer { group = "a", topics = { "t" } }
      assert.equal(10, #consumer:poll())
      assert(store:transaction(function(tx)
        tx:append(out, "k", "v")
        tx:commit_offsets(consumer)
      end))
      assert.equal(10, retained())
    end)

    it("holds everything and fails if the commits are corrupt, but applies the cap", function()
      begin { retention_bytes = 2000 }
      fill(3)
      commit("a", 30)
      local commits = store:topic(offsets.TOPIC)
      commits:roll()
      support.damaged()
      local file = assert(io.open(commits:segments()[1].path, "r+b"))
      file:seek("set", 70)
      file:write "damage"
      file:close()
      local report, message, code = topic:retain()
      assert.same({ nil, "corrupt", 10 }, { report, code, topic:earliest() })
      assert.matches("retention.groups", message)
      assert.equal("corrupt", topic:stats().partitions[0].retention_failed)
    end)

    it("overrides a policy script", function()
      begin { retention_ms = -1 }
      assert(store:policy("all", 'return { segment = function() return "delete" end }'))
      assert(topic:alter { policy_script = "all" })
      fill(3)
      commit("a", 15)
      assert.equal(10, retained())
    end)

    it("works in the background of a process without consumers, on an idle topic", function()
      begin { cleanup_policy = "compact,delete" }
      fill(2)
      commit("a", 10)
      local other = support.start(path, [[
        local store = assert(require("sediment").open(arg[1], { options = {
          ["log.retention.check.interval.ms"] = 10, ["log.initial.task.delay.ms"] = 0,
          ["linger.ms"] = 20 } }))
        local stop = assert(store:topic("stop", {}))
        stop:wait(0, 100000)
        store:close()]])
      finally(function() other:close() end)
      local done, why = pcall(function()
        eventually(function() return topic:earliest() > 0 end)
        assert.equal(10, topic:earliest())
        commit("a", 20)
        eventually(function() return topic:earliest() == 20 end)
      end)
      store:topic("stop", {}):append("k", "v")
      assert.equal("status 0\n", other:read "*a")
      assert(done, why)
    end)
  end)

  describe("in compaction", function()
    for _, script in ipairs { "", "keys" } do
      it("keeps unread tombstones, with the policy script '" .. script .. "'", function()
        begin { cleanup_policy = "compact" }
        assert(store:policy("keys", "return { key = function() end }"))
        assert(topic:alter { policy_script = script })
        for _, key in ipairs { "x", "y" } do topic:append(key, "1") end
        for _, key in ipairs { "x", "y" } do topic:append(key, nil) end
        commit("a", 4)
        assert(topic:roll() and topic:compact { force = true })
        commit("a", 0)
        support.purge(topic)
        assert.equal("x- y-", support.words(topic:records()))
        commit("a", 3)
        assert.equal(1, store:maintain().tombstones_removed)
        assert.equal(0, topic:compact { force = true }.partitions)
        topic:append("z", "1")
        support.purge(topic)
        assert.equal("y- z=1", support.words(topic:records()))
        local consumer = store:consumer { group = "a", topics = { "t" } }
        assert.equal(2, #assert(consumer:poll()))
        assert(consumer:commit())
        assert.equal(1, topic:compact().tombstones_removed)
      end)
    end

    it("purges in the background once the group has read the tombstone", function()
      begin { cleanup_policy = "compact", delete_retention_ms = 0 }
      topic:append("x", nil)
      support.purge(topic)
      store:close()
      store = assert(sediment.open(path,
        { options = { ["log.cleaner.backoff.ms"] = 10, ["linger.ms"] = 20 } }))
      finally(function() store:close() end)
      topic = store:topic "t"
      assert.equal("x-", support.words(topic:records()))
      commit("a", 1)
      eventually(function() return support.words(topic:records()) == "" end)
    end)
  end)

  it("keeps the commits of named groups from expiring", function()
    begin(nil, { options = { offsets_retention_minutes = "7d" } })
    fill(1)
    commit("a", 5)
    commit("other", 5)
    store:maintain()
    support.now = support.now + 100 * DAY
    assert.equal(1, store:maintain().offsets_expired)
    assert.same({ "a" }, store:groups())
    assert(topic:alter({}, { "retention.groups" }))
    assert.equal(1, store:maintain().offsets_expired)
  end)

  describe("reports what a named group loses", function()
    it("to retention.bytes", function()
      begin { retention_groups = "a,b,c", retention_bytes = 2000 }
      fill(4)
      commit("a", 14)
      commit("b", 20)
      assert.same({ lost("a", 6), lost("c", 20) }, topic:retain().lost)
      assert.is_nil(topic:retain().lost)
      fill(1)
      assert.same({ lost("a", 10), lost("b", 10), lost("c", 10) }, store:maintain().lost)
      assert.same({ 30, 30 }, { topic:earliest(), counted() })
    end)

    it("in records, where compaction has left gaps", function()
      begin { cleanup_policy = "compact,delete" }
      for _, key in ipairs { "p", "q", "r", "r", "r", "s" } do topic:append(key, "v") end
      topic:roll()
      commit("a", 6)
      assert(topic:compact { force = true })
      topic:append("t", "v")
      commit("a", 1)
      assert(topic:alter { retention_bytes = 0 })
      assert.same({ lost("a", 3) }, topic:retain().lost)
    end)

    it("to delete_records", function()
      begin()
      fill(2)
      commit("a", 5)
      assert.same({ 4 }, { topic:delete_records(4) })
      assert.same({ 12, { lost("a", 7) } }, { topic:delete_records(12) })
      assert.same({ 12 }, { topic:delete_records(12) })
      assert.equal("offset_out_of_range", select(3, topic:delete_records(21)))
      assert.is_nil(topic:retain().lost)
      assert.same({ "10 20", 0 }, { support.bases(topic), counted() })
    end)

    it("to erase", function()
      begin { cleanup_policy = "compact", retention_groups = "a,b" }
      for i = 1, 3 do topic:append("x", i) end
      commit("a", 1)
      commit("b", 3)
      local report = assert(topic:erase "x")
      assert.same({ { lost("a", 2) }, { "a", "b" } }, { report.lost, report.held_by })
      assert.equal("x-", support.words(topic:records()))
    end)
  end)
end)
