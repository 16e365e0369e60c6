local disk = require "disk"
local fixture = require "queue.fixture"
local json = require "cjson"
local scripts = require "scripts"
local support = require "support"

local add, counts, drain, open = fixture.add, fixture.counts, fixture.drain, fixture.open
local pass, take, values = fixture.pass, fixture.take, fixture.values

describe("operating a queue", function()
  local store, topic, directory

  before_each(function()
    support.now = require("sediment").now()
    store, topic = fixture.begin()
    directory = fixture.path:gsub("/store$", "")
  end)
  after_each(fixture.cleanup)

  local function command(line)
    local words = {}
    for word in (line .. (line:find "^copy" and "" or " --store store")):gmatch "%S+" do
      words[#words + 1] = word
    end
    return scripts.sediment(directory, (rawget(table, "unpack") or rawget(_G, "unpack"))(words))
  end

  local function run(line) return support.succeeded(command(line)) end

  local function fails(pattern, line)
    local _, stderr, status = command(line)
    assert.matches(pattern, stderr)
    assert.is_true(status ~= 0)
  end

  -- One record in each state.
  local function busy_queue(options)
    add("dead", { headers = { own = "1" } })
    add("waiting leased", { timestamp = support.now - 20 * 60000 })
    add("delayed", { delay = "1h" })
    local queue = open(options)
    assert(queue:reject(take(queue), "why") and queue:retry(take(queue), { delay = "1h" }))
    assert(queue:extend(take(queue), "1h") and not take(queue))
    add "backlog"
    return queue
  end

  it("shows it in the command, the metrics and the report", function()
    busy_queue()
    local stats = json.decode((run "queue t g --json"))
    assert.is_true(stats.oldest_ms >= 20 * 60000)
    stats.oldest_ms = nil
    assert.same({
      topic = "t", group = "g", workers = 1, backlog = 1, pending = 2, leased = 1, waiting = 1,
      delayed = 1, dead_letter_topics = { "t.g.dead" }, dead_letters = 1, dead_letters_total = 1,
      expired = 0, lost = 0, resets = 0, paused = false,
    }, stats)
    assert.matches("\ng +1 +1 +1 +1 +1 +2%dm[^\n]* 1\ng: 1 dead letter in t.g.dead\n",
      run "queue t")
    local metrics = assert(store:metrics())
    for name, value in pairs { backlog = 1, oldest_age_seconds = 1200, dead_letters = 1 } do
      local line = ('\nsediment_queue_%s{group="g",topic="t"} %d\n'):format(name, value)
      assert.truthy(metrics:find(line, 1, true), name)
    end
    local page = run "report -o -"
    assert.matches("<h2>Queues</h2>", page)
    assert.matches("of t has 1 dead letter", page)
    assert.matches("of t has a record that is unfinished after 2", page)
    run "queue t --pause"
    assert.matches("of t is paused", run "report -o -")
    fails("has no queue of group 'h'", "queue t h")
    fails("no topic", "queue missing")
    assert(store:delete_topic "t.g.state")
    fails("cannot read the queue of group 'g'", "queue t")
    assert.matches('queue_unreadable{group="g",topic="t"} 1', assert(store:metrics()))
  end)

  it("offers dead letters again, once and to their own group alone", function()
    local queue = busy_queue { dead_letter = "all" }
    local other = open { group = "h", dead_letter = "all" }
    assert(other:reject(take(other, 2)) and drain(other) and drain(queue))
    fails("needs a GROUP", "queue t --retry-dead")
    assert.equal("1 dead letter offered again to group 'g'\n", run "queue t g --retry-dead")
    assert.matches("^0 dead letters", run "queue t g --retry-dead")
    pass(60000)
    local task = take(queue, 10)
    local first = { "sediment.timestamp", ("%d"):format(support.contents(topic, 0)[1].timestamp) }
    assert.same({ "dead", 1, 0, { { "own", "1" }, first } },
      { values(task), task.attempt, task.records[1].offset, task.records[1].headers })
    assert.same({ "", "delayed=1 dead_letters=2" }, { drain(other), counts(other) })
    assert.equal(0, queue:stats().dead_letters)
    assert(queue:reject(task))
    assert.equal(1, json.decode((run "queue t g --retry-dead --json")).retried)
    assert(store:topic("all"):delete_records(4))
    assert.equal("delayed=1", counts(other))
  end)

  it("finds dead letters in any topic that a worker has used, but none from before", function()
    add "old"
    local queue = open()
    assert(queue:reject(take(queue)) and queue:close() and store:delete_group "g")
    add "own"
    queue = open()
    assert(queue:ack(take(queue)) and queue:reject(take(queue)))
    add("other", { delay = "1ms" })
    add("expires", { ttl = "5ms" })
    pass(1)
    local other = open { dead_letter = "elsewhere" }
    assert(other:reject(take(other, 2)))
    local stats = open():stats()
    assert.equal(3, stats.dead_letters)
    assert.same({ "elsewhere", "t.g.dead" }, stats.dead_letter_topics)
    assert.matches("^2 dead letters.*\n1 not offered: expired", run "queue t --retry-dead")
    pass(60000)
    local task = take(queue, 5)
    assert.is_true(values(task) == "other own" or values(task) == "own other")
    assert.equal("leased=1 expired=1", counts(queue))
    assert.same({ 1, 1 }, { #task.records[1].headers, #task.records[2].headers }) -- the timestamp
  end)

  it("counts only its own letters in a shared topic", function()
    add "a b"
    local queue, other = open { dead_letter = "all" }, open { group = "h", dead_letter = "all" }
    assert(queue:reject(take(queue)) and other:reject(take(other, 2)))
    assert(store:topic("all"):delete_records(1))
    assert.same({ "backlog=1", "dead_letters=2" }, { counts(queue), counts(other) })
  end)

  it("shows and deletes a queue whose topic was recreated", function()
    assert(busy_queue():close() and store:delete_topic "t" and store:topic("t", {}))
    assert(store:maintain())
    assert.is_nil(store:group "g")
    assert.matches('queue_resets_total{group="g",topic="t"} 1', assert(store:metrics()))
    run "groups g --delete"
    assert.is_nil(store:topic "t.g.state")
  end)

  it("says how to create a missing topic", function()
    local message = "there is no topic 'none'; create it with store:topic(name, {})"
    assert.same({ nil, message, "unknown_topic" }, { store:queue("none", { group = "g" }) })
  end)

  it("erases the error of a waiting batch, which may quote the erased record", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "ana bo"
    local queue = open()
    assert(queue:retry(take(queue, 2), { delay = "1h", reason = "ana is unknown" }))
    assert.matches("ana is unknown", run "queue t --tasks")
    assert(topic:erase "ana")
    assert.matches("bo", run "queue t --tasks")
    assert.not_matches("unknown", run "queue t --tasks")
  end)

  it("erases its copies of waiting and finished tasks from the disk", function()
    assert(topic:append("ana", "SECRET-done") and topic:append("bo", "kept"))
    assert(topic:append("ana", "SECRET-later", { delay = "3d" }))
    local queue = open()
    assert(queue:retry(take(queue, 2), { delay = 0 }) and queue:ack(take(queue, 2)))
    assert(topic:append("bo", "next", { delay = "1m" }) and not take(queue))
    local report = assert(topic:erase "ana")
    assert.same({}, report.other_topics)
    assert.is_nil(report.unpurged_topics)
    assert.equal(1, disk.run(("grep -rqF SECRET '%s'"):format(fixture.path)))
    pass(60000)
    assert.equal("next", drain(queue))
  end)

  it("names its state if an erasure could not compact it", function()
    add("ana", { delay = "3d" })
    assert.is_nil(take(open()))
    assert(store:topic("t.g.state"):alter { min_compaction_lag_ms = "30m" })
    local report = assert(topic:erase "ana")
    assert.same({ "t.g.state" }, report.other_topics)
    assert.matches("topic 't.g.state', a queue's state that could not be purged", run "erase t ana")
    assert.same({ "t.g.state" }, report.unpurged_topics)
  end)

  it("offers no erased dead letter again", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "ana bo"
    local queue = open()
    assert(queue:reject(take(queue, 2)))
    assert.same({ "t.g.dead" }, assert(topic:erase "ana").other_topics)
    assert.same({ "-", "dead_letters=1" }, { drain(queue), counts(queue) })
    assert.matches("^1 dead letter", run "queue t --retry-dead")
    pass(60000)
    assert.same({ "bo", "" }, { drain(queue), counts(queue) })
  end)

  it("takes no later letter for an erased one, and counts none that was deleted", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "bo ana"
    local queue = open()
    assert(queue:reject(take(queue, 2)) and store:topic("t.g.dead"):delete_records(1))
    assert(topic:erase "ana")
    assert.same({ "-", "" }, { drain(queue), counts(queue) })
    assert(store:delete_topic "t.g.dead")
    add "cy dee"
    assert(queue:reject(take(queue, 2)))
    assert.matches("^2 dead letters", run "queue t --retry-dead")
  end)

  it("offers again the dead letters of a queue on dead letters", function()
    support.now = support.now - 60000
    add("a", { ttl = "10ms" })
    local queue = open { dead_letter = "all" }
    assert(queue:reject(take(queue)))
    local second = assert(store:queue("all", { group = "h" }))
    assert(second:reject(take(second)))
    assert.matches("^1 dead letter", run "queue all --retry-dead")
  end)

  it("counts and erases a task that a worker moves during the scan", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "a b"
    local queue, layout = open(), require "sediment.queue.state.layout"
    local a, b, due_ms, head = take(queue), take(queue), 10000, layout.task_head
    finally(function() layout.task_head = head end)
    local function move_during_scan(task)
      function layout.task_head(text)
        layout.task_head, due_ms = head, due_ms - 1
        assert(queue:extend(task, due_ms))
        return head(text)
      end
    end
    move_during_scan(b)
    assert.equal("leased=2", counts(queue))
    move_during_scan(a)
    assert(topic:erase "a")
    assert.equal("fenced", select(3, queue:ack(a)))
  end)

  it("copies its cursor, although its worker has not committed", function()
    add "a b c"
    local pipe = support.start(fixture.path, [[
      local queue = require("sediment").open(arg[1]):queue("t", { group = "g" })
      assert(queue:ack(queue:take()) and queue:ack(queue:take()))
      os.exit(0)]])
    assert.equal("status 0\n", pipe:read "*a")
    run "copy store t target --group g"
    local target = support.open(directory .. "/target")
    assert.equal("g", target:topic("t"):config()["retention.groups"])
    assert.equal("c", drain(open(nil, target)))
  end)

  it("moves its state with groups --seek", function()
    local queue = busy_queue()
    fails("active members", "groups g --seek earliest -t t")
    assert(queue:close() and topic:delete_records(2))
    run "groups g --seek earliest -t t"
    pass(2 * 3600000)
    queue = open()
    assert.equal("waiting leased delayed backlog", drain(queue))
    add "x y"
    assert(queue:retry(take(queue)) and queue:close())
    assert.matches("discards 1 record", (select(2, run "groups g --seek latest -t t --dry-run")))
    assert.equal(1, json.decode((run "queue t --json")).waiting)
    run "groups g --seek latest -t t"
    assert.equal("dead_letters=1", counts(open()))
    assert.equal(7, store:group("g").offsets.t[0].offset)
  end)

  it("purges the tasks of a partition that a recreated topic lacks", function()
    assert(topic:alter { partitions = 2 } and topic:append("k", "v", { partition = 1 }))
    local queue = open()
    assert(queue:retry(take(queue)) and queue:close())
    assert(store:delete_topic "t" and store:topic("t", {}))
    assert.matches("discards 1 record", (select(2, run "groups g --seek latest -t t --dry-run")))
    run "groups g --seek latest -t t"
    assert.equal("", counts(open()))
  end)

  it("deletes its state and its own hold with the group", function()
    assert(topic:alter { retention_groups = "named" })
    local queue = busy_queue()
    assert(open { group = "named" }:close())
    fails("member", "groups g --delete")
    assert(queue:close())
    assert.matches("its queue on 't' with 3 unfinished tasks", (select(2, run "groups g --delete")))
    assert.matches("retains all records until", (select(2, run "groups named --delete")))
    assert.same({ "__consumer_offsets", "t", "t.g.dead", "t.named.dead" }, store:topics())
    assert.equal("named", topic:config()["retention.groups"])
    assert.same({ "backlog=5", "" }, { counts(open()), fixture.log() })
  end)

  it("keeps its hold through apply", function()
    open()
    disk.write(directory .. "/topics.lua", "return { topics = { t = {} } }")
    run "apply topics.lua --reset"
    assert.equal("g", topic:config()["retention.groups"])
    disk.write(directory .. "/topics.lua", 'return { topics = { t = { retention_groups = "a" } } }')
    run "apply topics.lua"
    assert.equal("a,g", topic:config()["retention.groups"])
    run "apply topics.lua --delete"
    assert(store:topic "t.g.state" and store:topic "t.g.dead")
    open { group = "b" }
    assert.is_nil((run "apply topics.lua -n"):find "~")
  end)

  it("keeps its own dead-letter topic through apply, and a queue on that", function()
    add "a"
    local queue = open { dead_letter = "failed" }
    assert(queue:reject(take(queue)) and store:queue("failed", { group = "alerts" }))
    local before = store:topics()
    disk.write(directory .. "/topics.lua", "return { topics = { t = {} } }")
    run "apply topics.lua --delete"
    assert.same(before, store:topics())
  end)

  it("explains its copies, and offers no erased value", function()
    assert(topic:alter { cleanup_policy = "compact" })
    add "ana bo cy dee"
    local queue = open()
    local task = take(queue, 2)
    assert.same({ { group = "g", state_topic = "t.g.state", records = 1 } },
      assert(topic:explain { key = "ana" }).queues)
    assert.matches("has copies of 2 unfinished records", run "explain t")
    local report = assert(topic:erase { "ana", "cy" })
    assert.same({}, report.other_topics)
    assert.same({ group = "g", topic = "t", partition = 0, records = 1 }, report.lost[#report.lost])
    assert(queue:retry(task, { delay = 0 }))
    assert.equal("bo dee - -", drain(queue))
  end)

  it("is in a backup, and is not left behind by a copy of its group", function()
    local queue = busy_queue()
    assert(store:backup(directory .. "/backup") and queue:close())
    fails("unfinished tasks", "copy store t target --group g")
    pass(2 * 3600000)
    local restored = open(nil, support.open(directory .. "/backup"))
    assert.same({ "waiting leased delayed backlog", "dead_letters=1" },
      { drain(restored), counts(restored) })
    queue = open()
    assert(drain(queue) and queue:close())
    pass(-2 * 3600000)
    add "next"
    run "copy store t target --group g"
    assert.equal("next", drain(open(nil, support.open(directory .. "/target"))))
    assert.equal("", fixture.log())
  end)
end)
