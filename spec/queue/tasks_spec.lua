-- Listing, running and cancelling tasks, pausing, absolute due times, and a slow tx:ack.
local fixture = require "queue.fixture"
local scripts = require "scripts"
local support = require "support"

local add, counts, drain, listed = fixture.add, fixture.counts, fixture.drain, fixture.listed
local changed, open, pass, take = fixture.changed, fixture.open, fixture.pass, fixture.take

local HOUR = 3600000
local ALL = "leased:leased waiting:waiting delayed:delayed dead:dead ready:ready later:delayed"

describe("a queue's tasks", function()
  local store, topic, queue

  before_each(function()
    store, topic = fixture.begin()
    queue = open()
  end)
  after_each(fixture.cleanup)

  -- Returns the leased task.
  local function fill()
    add "dead waiting"
    assert(queue:reject(take(queue), "no such user"))
    assert(queue:retry(take(queue), { delay = "1h", reason = "it is\ndown" }))
    add("delayed", { delay = "2h" })
    add "leased ready"
    add("later", { delay = "3h" })
    return take(queue)
  end

  local function ack(task) return store:transaction(function(tx) tx:ack(task) end) end

  local function command(...)
    return scripts.sediment(support.foreign(), "queue", "t", "--store", fixture.path, ...)
  end

  it("are listed with their state, attempt, due time and error", function()
    fill()
    local found, now = {}, support.now
    for i, task in ipairs(queue:tasks()) do
      found[i] = { task.offset, task.attempt, task.due and task.due - now, task.error }
    end
    assert.equal(ALL, listed(queue))
    assert.same({
      { 3, 1, 30000 }, { 1, 1, HOUR, "it is down" }, { 2, 0, 2 * HOUR },
      { 0, nil, nil, "no such user" }, { 4, 0, 0 }, { 5, 0, 3 * HOUR },
    }, found)
  end)

  it("are chosen by key, position and state, up to a limit", function()
    fill()
    assert.equal("dead:dead", listed(queue, { key = "dead" }))
    assert.equal("ready:ready", listed(queue, { offset = 4 }))
    assert.equal("delayed:delayed later:delayed", listed(queue, { state = "delayed" }))
    assert.equal("", listed(queue, { partition = 1 }) .. listed(queue, { offset = 2 ^ 40 }))
    for limit = 1, 6 do assert.equal(limit, #queue:tasks { limit = limit }) end
  end)

  it("omit expired records, and remain after their topic was deleted", function()
    add("a b c", { ttl = "1m" })
    assert(queue:retry(take(queue)))
    pass(HOUR)
    assert.equal("", listed(queue))
    add "d"
    assert(queue:retry(take(queue), { reason = ("é"):rep(1000) }))
    assert(store:delete_topic "t")
    assert.is_true(#queue:tasks()[1].error <= 300)
    assert.equal("waiting=1", changed(queue:cancel { key = "d" }))
  end)

  it("run now, except for one that is running", function()
    fill()
    for _, state in ipairs { "dead", "waiting", "ready" } do
      assert.equal(state .. "=1", changed(queue:run { key = state }))
    end
    assert.equal("delayed=2", changed(queue:run { state = "delayed" }))
    assert.equal("", changed(queue:run { key = "leased" }) .. changed(queue:run { key = "none" }))
    assert.equal("it is down", queue:tasks({ key = "waiting" })[1].error)
    local retry = take(queue)
    assert.same({ "waiting", 2 }, { fixture.values(retry), retry.attempt })
    assert.equal("dead delayed ready later", drain(queue))
    assert.equal("leased=2", counts(queue))
  end)

  it("are cancelled in every state", function()
    local task = fill()
    for _, state in ipairs { "leased", "waiting", "dead", "ready" } do
      assert.equal(state .. "=1", changed(queue:cancel { state = state }))
    end
    assert.equal("delayed=2", changed(queue:cancel { state = "delayed" }))
    assert.equal("fenced", select(3, ack(task)))
    pass(4 * HOUR)
    assert.same({ "", "", "" }, { listed(queue), drain(queue), counts(queue) })
  end)

  it("keep their order, and the rest of their batch, when one is cancelled", function()
    add "a b c d e f"
    local task = take(queue, 2)
    assert.equal("ready=1", changed(queue:cancel { key = "e" }))
    assert.equal("leased=1", changed(queue:cancel { key = "a" }))
    assert(ack(task))
    assert.equal("c d f", drain(queue))
  end)

  it("keep their age when they are set aside, and are due after the clock was ahead", function()
    add "a b c"
    pass(HOUR)
    assert(queue:cancel { key = "c" })
    assert.same({ HOUR, support.now - HOUR }, { queue:stats().oldest_ms, queue:tasks()[1].due })
    pass(-HOUR)
    assert.equal("a b", drain(queue))
  end)

  it("are not changed if one is too far ahead", function()
    add "a"
    for _ = 1, 10001 do assert(topic:append(nil, "")) end
    add "a"
    assert.equal("busy", select(3, queue:cancel { key = "a" }))
    assert.equal("backlog=10003", counts(queue))
  end)

  it("leave no mark in the state once all earlier dead letters are gone", function()
    add "a b c d"
    assert(queue:reject(take(queue, 4)))
    for _, key in ipairs { "c", "b", "a" } do assert(queue:cancel { key = key }) end
    local state = assert(store:table("t.g.state", { shared = true, ordered = true }))
    assert.same({ "d:dead", "dead_letters=1" }, { listed(queue), counts(queue) })
    assert.is_nil(state:range { prefix = "z" }())
  end)

  it("keep their id through dead letters", function()
    add "a"
    local id = ("0-0-%d"):format(support.now)
    for _ = 1, 3 do
      local task = take(queue)
      assert(queue:reject(task))
      assert.same({ id, id }, { queue:id(task.records[1]), queue:id(queue:tasks()[1]) })
      pass(HOUR)
      assert(queue:run { state = "dead" })
    end
  end)

  it("reject a bad selector", function()
    fill()
    for _, which in ipairs {
      {}, { partition = 0 }, { key = {} }, { key = false }, { offset = -1 }, { offset = 1.5 },
      { offset = "1" }, { offset = 0 / 0 }, { state = "gone" }, { state = "dead", limit = 1 },
      { keys = "a" }, "dead",
    } do
      assert.matches("'cancel'", support.raised(queue.cancel, queue, which))
    end
    assert.matches("a key, an offset or a state", support.raised(queue.run, queue))
    assert.matches("limit", support.raised(queue.tasks, queue, { limit = 0 }))
    assert.matches("a record expected", support.raised(queue.id, queue, {}))
    assert.equal(ALL, listed(queue))
  end)

  it("are not taken during a pause, even by a later process", function()
    local task = fill()
    assert(queue:pause() and queue:pause() and queue:run { state = "waiting" } and ack(task))
    assert(queue:close() and store:close())
    queue = open({}, support.open(fixture.path))
    assert.same({ true, "" }, { queue:stats().paused, drain(queue) })
    assert(queue:resume())
    assert.same({ false, "waiting ready" }, { queue:stats().paused, drain(queue) })
  end)

  it("are due at an absolute time, also from a table", function()
    local tbl, at = assert(store:table "t"), { delay = { time = support.now + HOUR - 0.5 } }
    add("a", at)
    add("past", { delay = { time = support.now - HOUR } })
    assert(tbl:put("b", "b", at) and tbl:add("c", "c", { delay = "1h" }))
    assert(store:transaction(function(tx)
      tx:put(tbl, "d", "d", at)
      tx:add(tbl, "e", "e", at)
    end))
    pass(HOUR - 1)
    assert.equal("past", drain(queue))
    pass(1)
    assert.equal("a b c d e", drain(queue))
    for _, delay in ipairs {
      {}, { time = 1700000000 }, { time = 1.7e15 }, { time = 0 / 0 }, { time = "1h" }, { 1.7e12 },
      { time = 1.7e12, unit = "s" }, { time = -1 },
    } do
      assert.matches("delay", support.raised(tbl.put, tbl, "f", "f", { delay = delay }))
    end
    assert.equal("", counts(queue))
  end)

  it("keep the delay of a job's put through an expire in the same commit", function()
    assert(store:topic("in", {}):append("a", "a") and topic:alter { cleanup_policy = "compact" })
    local job = assert(store:job {
      group = "j", topics = { "in" }, tables = { t = {} },
      on_record = function(r, db)
        assert(db.t:put(r.key, r.value, { delay = "1h" }) and db.t:expire(r.key, "1d"))
      end,
    })
    assert(job:wait() and job:close())
    assert.equal("a:delayed", listed(queue))
  end)

  it("are finished by the first run of work that commits, but not by a task of take", function()
    add "a"
    local first, second = take(queue), nil
    pass(HOUR)
    assert(queue:work(function(task)
      assert.equal("fenced", select(3, ack(first)))
      pass(HOUR)
      second = take(queue)
      assert(ack(task))
    end, { timeout_ms = 0 }))
    assert.same({ "", "fenced" }, { counts(queue), (select(3, ack(second))) })
  end)

  it("are changed by offset only with their partition, once the topic has several", function()
    assert(topic:append("ana", "a0") and topic:append("ana", "a1"))
    assert.equal("ready=1", changed(queue:cancel { offset = 1 }))
    assert(topic:alter { partitions = 2 } and topic:append("bob", "b0", { partition = 1 }))
    for _, method in ipairs { "run", "cancel" } do
      for _, which in ipairs { { offset = 0 }, { offset = 0, key = "bob" } } do
        local done, message, code = queue[method](queue, which)
        assert.same({ nil, "unknown_partition" }, { done, code })
        assert.matches("topic 't' has several partitions", message)
      end
      local _, complaint, status = command("--" .. method, "--offset", "0")
      assert.matches("topic 't' has several partitions", complaint)
      assert.equal(1, status)
    end
    assert.equal("a0:ready b0:ready", listed(queue))
    assert.equal("a0:ready", listed(queue, { offset = 0 }))
    assert.equal("ready=1", changed(queue:cancel { offset = 0, partition = 1 }))
    assert.equal("a0:ready", listed(queue))
  end)

  it("need their partition after a topic with several was deleted", function()
    assert(topic:alter { partitions = 2 })
    for p = 0, 1 do
      assert(topic:append("k", "v", { partition = p }) and queue:reject(take(queue)))
    end
    assert(queue:close() and store:delete_topic "t")
    assert.matches("several partitions", (select(2, command("--cancel", "--offset", "0"))))
    assert.equal("cancelled: 1 dead\n", (command("--cancel", "--offset", "0", "--partition", "1")))
  end)

  describe("that are dead are counted without being read", function()
    local LETTERS = 600

    local function reject(count)
      for i = 1, count do assert(topic:append(i % 2 == 0 and "even" or "k" .. i, "v")) end
      for task in function() return take(queue, 200) end do assert(queue:reject(task)) end
    end

    -- Returns the hundreds of Lua instructions that the statistics and the metrics take.
    local function cost(expected)
      assert.matches("\nsediment_queue_dead_letters%b{} " .. expected .. "\n", store:metrics())
      local hundreds = 0
      if jit then jit.off() jit.flush() end
      debug.sethook(function() hundreds = hundreds + 1 end, "", 100)
      local stats, metrics = queue:stats(), store:metrics()
      debug.sethook()
      if jit then jit.on() end
      assert.equal(expected, metrics and stats.dead_letters)
      return hundreds
    end

    it("however many were run or cancelled", function()
      reject(LETTERS)
      local most = 1.25 * cost(LETTERS)
      assert.equal("dead=1", changed(queue:run { key = "k301" }))
      assert.equal("v", drain(queue))
      assert.is_true(cost(LETTERS - 1) < most)
      assert.equal("dead=300", changed(queue:cancel { key = "even" }))
      assert.is_true(cost(LETTERS - 301) < most)
    end)

    it("after the letters that were offered again were deleted", function()
      reject(3)
      assert.equal("dead=3", changed(queue:cancel { state = "dead" }))
      assert(store:delete_topic "t.g.dead")
      reject(LETTERS)
      local most = 1.25 * cost(LETTERS)
      assert.equal("dead=1", changed(queue:cancel { key = "k301" }))
      assert.is_true(cost(LETTERS - 1) < most)
    end)

    it("unless their topic was recreated, and has as many records as there were letters", function()
      reject(5)
      assert(store:delete_topic "t.g.dead")
      reject(3)
      assert(queue:cancel { offset = 6 })
      for _ = 1, 5 do assert(store:topic("t.g.dead"):append("stray", "v")) end
      cost(2)
    end)

    it("unless some were deleted, or are not of the queue", function()
      reject(6)
      local dead = store:topic "t.g.dead"
      assert(queue:cancel { offset = 1 } and queue:cancel { offset = 4 })
      assert(dead:append("stray", "v"))
      cost(4)
      for start, expected in ipairs { 3, 3, 2, 1, 1, 0 } do
        assert(dead:delete_records(start))
        cost(expected)
      end
    end)
  end)

  it("are listed and changed by the command", function()
    support.now = os.time() * 1000
    fill()
    assert(topic:append("\27[2J\255\226\128\174\226\129\166é", "v"))
    local output = command "--tasks"
    assert.matches("\nwaiting +0 +1  waiting +1  %S+Z  it is down\n", output)
    assert.matches("\n\\x1b[2J\\xff\\xe2\\x80\\xae\\xe2\\x81\\xa6é ", output, 1, true)
    assert.matches('"error":"no such user".*"state":"dead"', (command("--tasks", "--json")))
    assert.matches("more tasks", (select(2, command("--tasks", "--limit", "6"))))
    assert.equal("due now: 1 dead\n", (command("--run", "--offset", "0")))
    assert.equal("cancelled: 1 waiting\n", (command("--cancel", "--key", "waiting")))
    assert.equal(1, (select(3, command("--cancel", "--key", "waiting"))))
    for _, words in ipairs {
      { "--cancel" }, { "--key", "a" }, { "--tasks", "--state", "x" }, { "--run", "--pause" },
      { "--run", "--state", "dead", "--limit", "1" },
    } do
      assert.equal(2, (select(3, command((table.unpack or unpack)(words)))))
    end
    assert.equal("g: paused\n", (command "--pause"))
    assert.matches("\ng: paused\n", (command()))
    local metrics = scripts.sediment(support.foreign(), "metrics", "--store", fixture.path)
    assert.matches("\nsediment_queue_paused%b{} 1\n", metrics)
    assert.matches('"paused":false', (command("--resume", "--json")))
    pass(HOUR) -- The command has the real clock.
    assert.equal("leased dead ready v", drain(queue))
  end)
end)
