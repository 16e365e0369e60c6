-- A topic of store:kv keeps a tombstone for the groups that have not read it, for up to eight days.
local support = require "support"

local MINUTE, HOUR, DAY = 60000, 3600000, 86400000

describe("a tombstone of store:kv", function()
  local began, store, users, topic

  before_each(function()
    began, store = support.now, support.open()
    users, topic = assert(store:kv "users"), assert(store:topic "users")
    assert(users:put("a", "secret") and users:put("b", "2"))
  end)
  after_each(function()
    support.now = began
    support.cleanup()
  end)

  local function read(group, name)
    local consumer = assert(store:consumer { group = group or "g", topics = { name or "users" } })
    local records, _, code = consumer:poll()
    assert(consumer:commit() and consumer:close())
    local words = {}
    for i, r in ipairs(records or {}) do words[i] = r.key .. (r.value and "=" .. r.value or "-") end
    return code or table.concat(words, " ")
  end

  local function pass(ms, step, each)
    for _ = 1, ms / (step or 30 * MINUTE) do
      support.now = support.now + (step or 30 * MINUTE)
      if each then each() end
      assert.equal(0, store:maintain().failed)
    end
  end

  local function has_tombstone(p)
    for _, _, value in topic:records { partition = p } do
      if not value then return true end
    end
    return false
  end

  local function write() assert(users:put("b", "3")) end

  -- Unlike a job's group, one of consumers is idle after a week without members.
  local function stay() return assert(store:consumer { group = "g", topics = { "users" } }) end

  it("waits a week for a consumer, but its value does not", function()
    read()
    assert(users:delete "a")
    pass(2 * HOUR)
    assert.equal("b=2 a-", support.words(topic:records()))
    pass(7 * DAY + 4 * HOUR, 2 * HOUR)
    assert.equal("a-", read())
    pass(30 * MINUTE)
    assert.is_false(has_tombstone())
  end)

  for name, each in pairs { quiet = false, busy = write } do
    it("leaves a " .. name .. " topic within eight days", function()
      read()
      local member = stay()
      assert(users:delete "a")
      pass(7 * DAY + 6 * HOUR, 6 * HOUR, each)
      assert.is_true(has_tombstone())
      pass(18 * HOUR, 6 * HOUR, each)
      assert.is_false(has_tombstone())
      assert.equal("resync", select(3, member:poll()))
      assert(member:close())
    end)
  end

  it("does not wait longer because maintenance was late", function()
    read()
    assert(users:delete "a")
    pass(8 * DAY, 8 * DAY)
    pass(HOUR)
    assert.is_false(has_tombstone())
  end)

  it("waits even if its timestamp is old", function()
    read()
    assert(topic:append("a", nil, { timestamp = began - 30 * DAY }))
    pass(DAY, 2 * HOUR)
    assert.equal("a-", read())
  end)

  it("waits if it is an expiry", function()
    assert(users:expire("a", "1m"))
    read()
    pass(DAY, 2 * HOUR)
    assert.equal("a-", read())
  end)

  it("waits for the slowest group, until that is deleted", function()
    read "slow"
    assert(users:delete "a")
    read "fast"
    pass(DAY, 2 * HOUR)
    assert.is_true(has_tombstone())
    assert(store:delete_group "slow")
    pass(30 * MINUTE)
    assert.is_false(has_tombstone())
  end)

  describe("after a group has missed one", function()
    -- Returns when the tombstone of "a" is gone.
    local function miss()
      require("sediment.local.offsets").make_permanent(store, "g")
      read()
      assert(users:delete "a")
      pass(8 * DAY, 6 * HOUR)
      assert.is_false(has_tombstone())
    end

    local function is_next_held()
      assert(users:put("c", "1") and users:delete "c")
      pass(4 * HOUR)
      return has_tombstone()
    end

    it("does not wait for that group", function()
      miss()
      assert.is_false(is_next_held())
      assert.equal("resync", read())
    end)

    it("does not wait in an added partition either", function()
      miss()
      assert(topic:alter { partitions = 2 })
      for _, ms in ipairs { 8 * DAY, 4 * HOUR } do
        assert(topic:append("c", nil, { partition = 1 }))
        pass(ms, 2 * HOUR)
        assert.is_false(has_tombstone(1))
      end
    end)

    it("does not wait because the group repeats its commit", function()
      miss()
      assert(stay():commit { users = { [0] = store:group("g").offsets.users[0].offset } })
      assert.is_false(is_next_held())
    end)

    it("waits for another group", function()
      miss()
      read "other"
      assert.is_true(is_next_held())
    end)

    it("waits if the group is in retention.groups", function()
      miss()
      assert(topic:alter { retention_groups = "g" })
      assert.is_true(is_next_held())
    end)

    it("waits again once the group was moved, even to the same offset", function()
      miss()
      local offset = store:group("g").offsets.users[0].offset
      require("sediment.admin.groups.positions").seek(store, "g", offset, { topics = { "users" } })
      assert.is_true(is_next_held())
    end)

    it("waits again once a job with tables has started again at the same offset", function()
      local script = {
        group = "g", topics = { "users" }, exactly_once = true, checkpoint = false,
        on_record = error,
      }
      assert(users:put("z", "1") and users:delete "a")
      for _, is_missed in ipairs { true, false } do
        local job = assert(store:job(script, { from = "earliest" }))
        assert.equal("script", (select(3, job:wait())))
        job:close()
        if is_missed then pass(8 * DAY, 6 * HOUR) end
      end
      assert.is_true(is_next_held())
    end)

    it("waits for a new group that has not reached the purge floor", function()
      assert(users:put("z", "1"))
      miss()
      local slow = assert(store:consumer { group = "slow", topics = { "users" } })
      assert(slow:poll { max = 1 }[1].key == "b" and slow:commit())
      assert.is_true(is_next_held())
      assert.equal(2, #assert(slow:poll()))
    end)

    it("waits for a consumer that has so far committed only in another partition", function()
      assert(users:put("z", "1"))
      miss()
      assert(topic:alter { partitions = 2 })
      assert(topic:append("y", "1", { partition = 1 }))
      local slow = assert(store:consumer { group = "slow", topics = { "users" } })
      for _, record in ipairs(assert(slow:poll())) do
        if record.partition == 1 then assert(slow:commit(record)) end
      end
      assert(topic:append("c", nil, { partition = 0 }))
      pass(4 * HOUR)
      assert.is_true(has_tombstone(0))
    end)

    it("leaves no earlier than explain says, together with the one that is missed", function()
      require("sediment.local.offsets").make_permanent(store, "g")
      read()
      assert(users:delete "a")
      pass(3 * DAY, 2 * HOUR)
      assert(users:delete "b")
      pass(DAY, 2 * HOUR)
      local runs = assert(topic:explain { key = "b" }).partitions[1].runs
      local left = runs[#runs].not_before - 1 - support.now
      assert.is_true(left < 4 * DAY)
      pass(left, left)
      assert.equal("a- b-", support.words(topic:records()))
      pass(2, 1)
      assert.is_false(has_tombstone())
    end)
  end)

  it("waits in a partition that was added since the group's last run", function()
    read()
    assert(topic:alter { partitions = 2 } and topic:append("c", nil, { partition = 1 }))
    pass(DAY, 2 * HOUR)
    assert.is_true(has_tombstone(1))
  end)

  it("waits under a policy script, and with tuned configs", function()
    assert(store:policy("all", "return { key = function() end }"))
    assert(topic:alter { policy_script = "all", flush_ms = "5s", delete_retention_ms = "2h" })
    read()
    local member = stay()
    assert(users:delete "a")
    pass(7 * DAY, 6 * HOUR)
    assert.is_true(has_tombstone())
    pass(DAY, 6 * HOUR)
    assert.is_false(has_tombstone())
    assert(member:close())
  end)

  it("does not wait for the groups of another topic, or of a deleted one", function()
    read()
    assert(store:delete_topic "users" and store:kv "other":put("k", "v"))
    read("h", "other")
    users, topic = assert(store:kv "users"), assert(store:topic "users")
    assert(users:put("a", "1") and users:put("b", "2") and users:put("c", "3") and users:delete "a")
    pass(3 * HOUR)
    assert.is_false(has_tombstone())
  end)

  it("does not wait with a shorter delete.retention.ms, or in another kind of topic", function()
    assert(topic:alter { delete_retention_ms = "59m" })
    local plain = assert(store:topic("plain", {
      cleanup_policy = "compact", delete_retention_ms = "1h", max_compaction_lag_ms = "1h",
    }))
    assert(plain:append("a", "1"))
    read()
    read("h", "plain")
    assert(users:delete "a" and plain:append("a", nil))
    pass(3 * HOUR)
    assert.same({ "resync", "resync" }, { read(), read("h", "plain") })
  end)

  it("waits after erase has removed its value", function()
    read()
    local report = assert(topic:erase { "a" })
    assert.equal("b=2 a-", support.words(topic:records()))
    assert.is_true(report.horizon > began + 7 * DAY and report.horizon < began + 8 * DAY)
    assert.equal("", topic:config()["retention.groups"])
    pass(DAY, 2 * HOUR)
    assert.equal("a-", read())
  end)

  it("leaves when explain says", function()
    read()
    local member = stay()
    assert(users:delete "a")
    local function purge_of(options)
      local runs = assert(topic:explain(options)).partitions[1].runs
      assert.equal("purge", runs[#runs].action)
      return runs[#runs]
    end
    local runs = { purge_of { key = "a" } }
    pass(2 * HOUR, MINUTE)
    runs[2], runs[3] = purge_of { key = "a" }, purge_of()
    assert.matches("consumer group has not read", runs[3].reason)
    for _, run in ipairs(runs) do assert.equal(began + 7 * DAY + 12 * HOUR, run.not_before) end
    pass(runs[3].not_before - 1 - support.now, runs[3].not_before - 1 - support.now)
    assert.is_true(has_tombstone())
    pass(1, 1)
    assert.is_false(has_tombstone())
    assert(member:close())
  end)
end)
