-- A queue loses no record, or reports that something else has removed it.
local disk = require "disk"
local fixture = require "queue.fixture"
local support = require "support"

local add, counts, drain, open = fixture.add, fixture.counts, fixture.drain, fixture.open
local pass, take, values = fixture.pass, fixture.take, fixture.values
local DAY, MIB = 86400000, 1024 * 1024

local function code_of(...) return (select(3, ...)) end

describe("a queue", function()
  local store, topic

  before_each(function() store, topic = fixture.begin() end)
  after_each(fixture.cleanup)

  local function maintain(days)
    for _ = 1, 3 do
      pass(days * DAY)
      assert.equal(0, assert(store:maintain()).failed)
    end
  end

  it("keeps unfinished records beyond the retention, and lets it delete the others", function()
    assert(topic:alter { retention_ms = "7d" })
    add "done retried"
    add("delayed", { delay = "50d" })
    local queue = open()
    assert(queue:ack(take(queue)) and queue:retry(take(queue)))
    assert.is_nil(take(queue))
    assert(queue:close() and topic:roll())
    add "unread"
    maintain(20)
    assert.equal("unread=unread", fixture.words "t")
    queue = open()
    assert.equal("retried delayed unread", drain(queue))
    assert(store:close())
    store = support.open(fixture.path)
    maintain(10)
    assert.same({ 4, "" }, { store:topic("t"):earliest(), fixture.log() })
  end)

  it("keeps its state and dead letters whatever the store's defaults are", function()
    assert(store:set_defaults {
      cleanup_policy = "compact,delete", retention_ms = 1, retention_bytes = 1, segment_bytes = 200,
      max_message_bytes = 200, min_compaction_lag_ms = "2h",
    })
    assert(topic:alter { cleanup_policy = "delete", max_message_bytes = MIB, segment_bytes = MIB })
    assert(topic:append(nil, ("x"):rep(1000)) and topic:append(nil, "b"))
    local queue = open()
    assert(queue:reject(take(queue)) and queue:retry(take(queue)))
    maintain(10)
    assert.same({ "b", "dead_letters=1" }, { drain(queue), counts(queue) })
  end)

  it("adds its group to retention.groups, also after that was changed", function()
    assert(topic:alter { retention_groups = "other" })
    local queue = open()
    assert.equal("other,g", topic:config()["retention.groups"])
    assert(store:topic("t", { retention_groups = { "declared" } }))
    assert.equal("declared,g", topic:config()["retention.groups"])
    assert(topic:alter { retention_groups = "new" })
    assert.same({ "", "" }, { counts(queue), drain(queue) })
    assert.equal("new,g", topic:config()["retention.groups"])
    assert.matches("retention.groups again", fixture.log())
    assert(topic:alter { retention_groups = ("a"):rep(199) .. "," .. ("b"):rep(199) })
    assert.equal("policy", code_of(store:queue("t", { group = "third" })))
  end)

  it("reports records that retention.bytes or delete_records has deleted", function()
    add "a b c"
    local queue = open()
    local a = take(queue)
    assert(topic:roll() and topic:alter { retention_bytes = 1 })
    add "d e"
    assert(topic:retain() and topic:delete_records(4))
    assert.equal("backlog=1 leased=1 lost=3", counts(queue))
    assert(queue:retry(a, { delay = 0 }))
    assert.same({ "a e", "lost=3" }, { drain(queue), counts(queue) })
    assert.matches("t%-0: up to 3 records that were not taken are lost", fixture.log())
  end)

  it("reports records that compaction has removed since it began", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "a a b"
    assert(topic:roll() and topic:compact { force = true })
    local queue = open()
    assert.same({ "a b", "" }, { drain(queue), counts(queue) })
    add "c d d d"
    assert(queue:ack(take(queue)))
    assert(topic:alter({}, { "retention.groups" }))
    assert(topic:roll() and topic:compact { force = true })
    assert.same({ "d", "lost=2" }, { drain(queue), counts(queue) })
    assert.matches("compaction", fixture.log())
  end)

  for _, policy in ipairs { "delete", "compact" } do
    it("offers neither an expired record nor its tombstone: " .. policy, function()
      assert(topic:alter { cleanup_policy = policy })
      local queue = open()
      add("done retried renewed unread", { ttl = "1m" })
      assert(queue:ack(take(queue)) and queue:retry(take(queue)) and queue:ack(take(queue)))
      add "renewed"
      assert(topic:append("own", "own", { ttl = "1h" }) and topic:append("own", nil))
      pass(60000)
      assert(store:maintain())
      assert.matches("unread%-", fixture.words "t")
      local as_mirrored = { timestamp = support.now, headers = { { "sediment.expired" } } }
      assert(topic:append("done", nil, as_mirrored))
      pass(1)
      assert(topic:append("renewed", nil) and topic:append("unread", nil))
      assert.same({ "renewed own - - -", "expired=2" }, { drain(queue), counts(queue) })
      pass(DAY)
      open()
      assert.equal(3, assert(store:table "t.g.state"):count())
    end)
  end

  it("does not offer the tombstone of a record that its group's consumer has read", function()
    add("a", { ttl = "1m" })
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:poll() and consumer:commit() and consumer:close())
    local queue = open()
    pass(60000)
    assert(store:maintain())
    assert.same({ "a=a a-", "" }, { fixture.words "t", drain(queue) })
  end)

  it("offers the program's own tombstone after an expiry with LogAppendTime", function()
    assert(topic:alter { message_timestamp_type = "LogAppendTime" })
    local queue = open()
    add("a", { ttl = "1m" })
    pass(70000)
    assert(store:maintain())
    assert(topic:append("a", nil))
    assert.same({ "a=a a- a-", "-" }, { fixture.words "t", drain(queue) })
  end)

  it("says that retention has deleted records before it existed", function()
    assert(topic:alter { retention_ms = "7d" })
    add("a", { delay = "30d" })
    maintain(8)
    open()
    assert.matches("starts at t%-0@1; earlier records were already deleted", fixture.log())
  end)

  it("reports a partition that was restored without it, and has grown again", function()
    add "a"
    assert(store:close())
    disk.copy(fixture.path .. "/t-0", fixture.path .. "/../t-0")
    local function reopen()
      fixture.store = support.open(fixture.path)
      fixture.topic = assert(fixture.store:topic "t")
    end
    reopen()
    add "b"
    assert.equal("a b", drain(open()))
    assert(fixture.store:close())
    assert.equal(0, disk.run(("cd '%s' && rm -r t-0 && mv ../t-0 ."):format(fixture.path)))
    reopen()
    pass(1)
    add "x y"
    local queue = open()
    assert.same({ "y", "resets=1" }, { drain(queue), counts(queue) })
    assert.matches("other records before offset 2", fixture.log())
  end)

  it("does not offer that tombstone after compaction has removed the record", function()
    assert(topic:alter { cleanup_policy = "compact" })
    local queue = open()
    add("a", { ttl = "1m" })
    assert(topic:alter({}, { "retention.groups" }))
    assert(topic:alter { delete_retention_ms = "100d" })
    maintain(8)
    assert.equal("a-", fixture.words "t")
    assert.equal("", drain(queue))
    assert(topic:append("b", nil))
    assert.equal("-", drain(queue))
  end)

  it("offers a deletion after compaction has removed its value", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add("a", { ttl = "1h" })
    assert(topic:append("a", nil) and topic:roll() and topic:compact { force = true })
    assert.same({ "a-", "-" }, { fixture.words "t", drain(open()) })
  end)

  it("offers no expiry that is repeated in a key's earlier partition", function()
    local queue = open()
    add("a b c d", { ttl = "1m" })
    assert(topic:alter { partitions = 4 })
    pass(1)
    add("a b c d", { ttl = "1m" })
    assert.equal(15, #drain(queue))
    pass(60000)
    assert(store:maintain())
    assert.equal("", drain(queue))
  end)

  it("offers no expiry after its value was deleted", function()
    add("a", { ttl = "1m" })
    pass(60000)
    assert(store:maintain() and topic:delete_records(1))
    assert.same({ "a-", "" }, { fixture.words "t", drain(open()) })
  end)

  it("forgets the deadline of a record that retention has deleted", function()
    local queue = open()
    add("a", { ttl = "100d" })
    assert.equal("a", drain(queue))
    assert(queue:close())
    maintain(8)
    open()
    assert.equal(3, assert(store:table "t.g.state"):count())
  end)

  it("keeps its tasks when the topic is recreated, and reports that", function()
    add "a b unread"
    local queue = open()
    local a, b = take(queue), take(queue)
    assert(queue:retry(a, { delay = 0 }) and queue:retry(b, { delay = "10ms" }))
    assert(store:delete_topic "t")
    assert.equal("a", values(take(queue)))
    assert.equal("unknown_topic", code_of(queue:take()))
    fixture.topic = assert(store:topic("t", { partitions = 2 }))
    add("x", { partition = 0 })
    add("y", { partition = 1 })
    pass(10)
    assert.matches("^b [xy] [xy]$", drain(queue))
    assert.equal("leased=1 resets=1", counts(queue))
    assert.matches("deleted and created again", fixture.log())
    assert.equal("g", fixture.topic:config()["retention.groups"])
  end)

  it("reports a deleted state, and continues at its commit", function()
    add "a b"
    local queue = open()
    take(queue)
    assert(open():close() and store:delete_topic "t.g.state")
    assert.equal("unknown_topic", code_of(queue:take()))
    queue = open()
    assert.same({ "b", "resets=1" }, { drain(queue), counts(queue) })
    assert.matches("leased, waiting or delayed are lost", fixture.log())
  end)

  it("reads added partitions from their start, with few descriptors", function()
    local queue = open()
    assert(topic:alter { partitions = 80 })
    for p = 0, 79 do add("a b", { partition = p }) end
    assert.equal("backlog=160", counts(queue))
    assert.equal(160, #drain(queue, 7):gsub(" ", ""))
    assert(queue:close())
    assert.equal(2, store:group("g").offsets.t[79].offset)
  end)

  it("stops at a corrupt batch unless it may skip it, and serves the other partitions", function()
    support.damaged()
    assert(topic:alter { partitions = 2 })
    for _, value in ipairs { "a", "CORRUPTED", "c" } do
      assert(topic:append_batch({ { value = value } }, { partition = 0 }))
    end
    add("x", { partition = 1 })
    assert(topic:roll() and store:close())
    local file = fixture.path .. "/t-0/00000000000000000000.log"
    disk.write(file, (disk.read(file):gsub("CORRUPTED", "corrupted")))
    store = support.open(fixture.path)
    local queue = open(nil, store)
    assert.matches("^[ax] [ax]$", values(take(queue, 10)))
    assert.equal("corrupt", code_of(queue:take()))
    queue = open({ on_corrupt = "skip" }, store)
    assert.same({ "c", "leased=1 lost=1" }, { drain(queue), counts(queue) })
  end)

  for _, limit in ipairs { MIB + 12, 15 * MIB } do
    it("fits records of max.message.bytes in tasks and dead letters: " .. limit, function()
      assert(topic:alter { max_message_bytes = limit })
      assert(store:topic("dead", { segment_bytes = 1000, max_message_bytes = 1000 }))
      local value = ("x"):rep(limit - 80)
      for _ = 1, 3 do assert(topic:append(nil, value)) end
      local queue = open { attempts = 2, dead_letter = "dead" }
      for _ = 1, 3 do
        assert(queue:retry(take(queue, 100), { delay = 0 }))
        local task = take(queue, 100)
        assert.is_true(#task.records == 1 and task.records[1].value == value)
        assert(queue:retry(task, { reason = value }))
      end
      assert.equal("dead_letters=3", counts(queue))
    end)
  end

  it("rejects a task of many records with a long reason", function()
    for _ = 1, 12000 do assert(topic:append(nil, "")) end
    local queue = open()
    local task = take(queue, math.huge)
    assert(queue:reject(task, ("x"):rep(MIB)))
    assert.is_true(#task.records > 10000 and #task.records == queue:stats().dead_letters)
  end)

  it("makes a record that no transaction can hold a dead letter", function()
    assert(topic:alter { max_message_bytes = 20 * MIB })
    assert(topic:alter { partitions = 2 })
    for p = 0, 1 do assert(topic:append("large", ("x"):rep(17 * MIB), { partition = p })) end
    add "a"
    local queue = open()
    assert.same({ "a", "dead_letters=2" }, { drain(queue), counts(queue) })
    assert.equal(17 * MIB, #support.contents(store:topic "t.g.dead", 0)[1].value)
    assert.matches("t%-1@0 is a dead letter", fixture.log())
  end)

  it("shares its group with no consumer or job, but continues where a consumer was", function()
    add "a b"
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:poll { max = 1 } and consumer:commit())
    assert.equal("busy", code_of(store:queue("t", { group = "g" })))
    assert(consumer:close())
    local queue = open()
    assert.equal("b", drain(queue))
    assert.equal("exists", code_of(store:consumer { group = "g", topics = { "t" } }))
    assert(queue:close())
    maintain(30)
    assert.equal("exists", code_of(store:consumer { group = "g", topics = { "t" } }))
    add "c"
    local job = assert(store:job { group = "job", topics = { "t" }, on_record = function() end })
    assert(job:wait() and job:close())
    assert.equal("exists", code_of(store:queue("t", { group = "job" })))
  end)
end)
