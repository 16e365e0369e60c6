-- Jobs with their state in tables, and the life cycle of store:job without a scheduler.
local disk = require "disk"
local fixture = require "job.fixture"
local positions = require "sediment.admin.groups.positions"
local scripts = require "scripts"
local support = require "support"

local drain, fails, contents = fixture.drain, fixture.fails, fixture.contents
local store, input, counts

local function clear()
  for key in counts:pairs() do assert(counts:delete(key)) end
end

local function counter(more)
  return fixture.script({
    init = function(_, own) counts = assert(own:kv("counts", { coalesce = true })) end,
    on_record = function(r)
      assert(r.value and counts:incr(r.key, 1, { init = 0 }) or counts:delete(r.key))
      assert(r.value ~= "bad", "a bad record")
    end,
  }, more)
end

local function fill(keys)
  for key in keys:gmatch "%S" do assert(input:append(key, "v")) end
end

describe("a job without a checkpoint", function()
  before_each(function() store, input = fixture.begin() end)
  after_each(fixture.cleanup)

  it("logs each key once per commit, however many writes that has", function()
    fill(("ab"):rep(200))
    assert(input:append("a", "bad"))
    local padding = (" "):rep(50000) -- Together they exceed a transaction.
    local function on_record(r)
      local count = tonumber(counts:get(r.key) or 0) + 1
      assert(counts:put(r.key, count .. padding) and r.value ~= "bad")
    end
    local script = counter { commit_every = false, dead_letter = "dead", on_record = on_record }
    assert.equal(1, drain(script).dead_letters)
    assert.equal("a=200b=200", (fixture.words "counts":gsub(" ", "")))
  end)

  it("stops at a write to its state, even with dead letters or pcall", function()
    fill "a"
    local function write(_, state) state.n = 1 end
    for _, f in ipairs {
      write, function(...) pcall(write, ...) end, function(_, state) rawset(state, 1, 1) end,
    } do
      fails("script", "`state` is not saved", counter { on_record = f, dead_letter = "dead" })
    end
    assert.equal("", fixture.words "dead")
    assert.matches("no state to select", support.raised(store.job, store, counter { key = print }))
  end)

  it("starts again for a new schema, if it can clear its tables", function()
    fill "aab"
    assert(drain(counter()))
    fails("policy", "schema has changed.*no on_reset.*keep_state = true", counter { schema = 2 })
    fails("script", "in on_reset", counter { schema = 2, on_reset = error })
    assert.equal(3, drain(counter { schema = 2, on_reset = clear }).records)
    assert.equal(0, drain(counter { schema = 3 }, { keep_state = true }).records)
    assert.equal(0, drain(counter { schema = 3 }).records)
    assert.same({ a = "2", b = "1" }, contents "counts")
  end)

  it("does not keep a key whose tombstone it has missed", function()
    assert(input:alter { cleanup_policy = "compact" })
    fill "ab"
    assert(drain(counter()) and input:append("a", nil))
    fill "c"
    support.purge(input)
    fails("policy", "resync", counter())
    fails("policy", "cannot rebuild", counter { on_reset = clear, rebuild = false })
    assert(drain(counter { on_reset = clear }))
    assert.same({ b = "1", c = "1" }, contents "counts")
    assert.equal(0, drain(counter()).records)
  end)

  it("notices that its table or its input was recreated", function()
    fill "aa"
    assert(drain(counter()) and store:delete_topic "counts")
    fails("policy", "'counts'.*recreated", counter())
    assert(drain(counter { on_reset = clear }) and store:delete_topic "t")
    input = assert(store:topic("t", {}))
    fill "aaa"
    fails("policy", "offsets in topic 't' are gone", counter { on_reset = clear })
    assert(drain(counter(), { keep_state = true }))
    assert.same({ a = "5" }, contents "counts")
  end)

  it("notices that a table that it only writes was deleted", function()
    local function on_record(r) assert(counts:put(r.key, r.value)) end
    fill "a"
    assert(drain(counter { on_record = on_record }) and store:delete_topic "counts")
    fails("policy", "'counts'.*deleted", counter { on_record = on_record })
    assert(drain(counter { on_record = on_record, on_reset = clear }))
    assert.same({ a = "v" }, contents "counts")
  end)

  it("is not repeated without a warning by an older checkpoint of its group", function()
    local old = { group = "g", topics = { "t" }, checkpoint = true, on_record = type }
    fill "a"
    assert(drain(old))
    fill "b"
    assert.same({}, drain(old).warnings)
    fill "c"
    assert(drain(counter()))
    assert.matches("checkpoint is older than.*t%-0", drain(old).warnings[1])
    assert.same({}, drain(old).warnings)
  end)

  it("follows groups --seek, and stops at records that it has missed", function()
    fill "a"
    assert(input:append("a", "bad"))
    fill "b"
    fails("script", "a bad record", counter())
    positions.seek(store, "g", 2, { topics = { "t" } })
    assert.matches("has moved the job", drain(counter()).warnings[1])
    fill "cd"
    assert(input:delete_records(4))
    fails("policy", "offsets 3 to 3 were deleted", counter())
    local stats = drain(counter(), { keep_state = true })
    assert.matches("offsets 3 to 3 were deleted", stats.warnings[1])
    assert.same({ a = "1", b = "1", d = "1" }, contents "counts")
  end)

  it("notices offsets that another tool has replaced or deleted", function()
    assert(input:alter { partitions = 2 })
    for _ = 1, 2 do assert(input:append("a", "v", { partition = 1 })) end
    assert(drain(counter()))
    local commits = require("sediment.local.offsets").of_group(store, "g")
    assert(commits:forget { t = { commits:all().t[1] } })
    fails("policy", "are gone", counter())
    assert(commits:put { { topic = "t", partition = 1, offset = 1 } })
    assert.matches("count twice", drain(counter()).warnings[1])
  end)

  it("warns once if it no longer opens a table of its state", function()
    local renamed = counter { init = function(_, own) counts = assert(own:kv "renamed") end }
    fill "a"
    assert(drain(counter()))
    fill "a"
    assert.matches("no longer opens topic 'counts'", drain(renamed).warnings[1])
    fill "a"
    assert.same({}, drain(renamed).warnings)
  end)

  it("keeps the tables current that it only reads", function()
    local prices, seen = assert(store:kv "prices"), nil
    local job = assert(store:job(counter {
      init = function(_, own) counts = assert(own:table "prices") end,
      on_record = function(r) seen = counts:get(r.key) end,
    }))
    assert(job:wait() and prices:put("a", 5) and input:append("a", "v") and job:wait())
    assert.equal("5", seen)
  end)

  it("takes over from a checkpoint and back, unless that has a state", function()
    for _, checkpoint in ipairs { true, false, true } do
      fill "a"
      assert(drain(counter { checkpoint = checkpoint }))
    end
    assert.same({ a = "3" }, contents "counts")
    fails("policy", "schema has changed", counter { schema = 2 })
    fill "a"
    assert(drain(counter { checkpoint = true, on_record = function(_, s) s.n = 1 end }))
    fails("policy", "its state is in a checkpoint", counter())
  end)

  it("is named once by a job whose checkpoint is slow", function()
    fill "abc"
    local directory = support.foreign()
    disk.write(directory .. "s.lua", [[
      local now = 0
      require("sediment.command.jobs.run").clock.monotonic_ms = function()
        now = now + 1500
        return now
      end
      return { topics = { "t" }, checkpoint = true, commit_every = 1, on_record = type }]])
    local _, said = support.succeeded(
      scripts.sediment(directory, "run", "s.lua", "--store", fixture.path))
    assert.equal(1, select(2, said:gsub("checkpoint = false", "")))
  end)
end)

describe("store:job", function()
  before_each(function() store, input = fixture.begin() end)
  after_each(fixture.cleanup)

  it("rejects bad arguments, and leaves the script as it was", function()
    local function rejects(pattern, ...)
      assert.matches(pattern, support.raised(store.job, store, ...))
    end
    rejects("a file name or a table expected", 1)
    rejects("group: a name expected", { topics = { "t" }, on_record = print })
    rejects("group: the limit for a job is 32000 bytes", counter { group = ("g"):rep(32001) })
    rejects("unknown field 'on_recrod'", counter { on_recrod = print })
    rejects("no input topic", counter { topics = {} })
    rejects("from: an offset", counter(), { from = "yesterday" })
    rejects("unknown option 'follow'", counter(), { follow = true })
    fails("unknown_topic", "missing", counter { topics = { "missing" } })
    local script = { group = "h", topics = { "t" }, exactly_once = true, on_record = print }
    assert(drain(script))
    assert.is_nil(script.checkpoint)
  end)

  it("shows a failure in the log, its stats and the metrics, until the group is deleted", function()
    local job = assert(store:job(counter()))
    assert(job:wait())
    assert.matches('sediment_job_running{group="g"} 1', store:metrics())
    assert(input:append("a", "bad"))
    assert.is_nil((job:run()))
    assert.matches("job 'g': .*a bad record", fixture.log)
    assert.same({ "failed", "script" }, { job:stats().state, job:stats().code })
    assert(job:close())
    local reader = support.open(fixture.path, { readonly = true })
    assert.matches('job_running{group="g"} 0\n.*job_failed{group="g"} 1', reader:metrics())
    assert(store:delete_group "g")
    assert.is_nil((reader:metrics():find "sediment_job_"))
  end)

  it("rejects writes through its store from outside its functions", function()
    local job = assert(store:job(counter()))
    for _, method in ipairs { "wait", "close" } do
      assert(job[method](job))
      assert.matches("only the job's own functions", support.raised(counts.put, counts, "k", 1))
    end
  end)

  it("rejects each kind of write through a handle of the program", function()
    -- Only a store without an injected clock has the short paths.
    local plain = assert(require("sediment").open(support.path(), { background = false }))
    finally(function() plain:close() end)
    local topic, kv = assert(plain:topic("outer", {})), assert(plain:kv "outer.kv")
    assert(plain:topic("t", {}):append("a", "v"))
    for name, write in pairs {
      append = function() topic:append("k", "v") end,
      put = function() kv:put("k", "1") end,
      incr = function() kv:incr("n", 1, { init = 0 }) end,
      transaction = function() plain:transaction(function(tx) tx:put(kv, "k", "2") end) end,
      coroutine = function() coroutine.wrap(topic.append)(topic, "k", "v") end,
    } do
      local job = assert(plain:job(fixture.script { group = name, on_record = write }))
      assert.matches("a write to 'outer.*program's own handle", select(2, job:wait()))
      assert(job:close())
    end
    assert.same({ 0, 0 }, { topic:latest(), kv:count() })
  end)

  it("checks its first read of a key, in every kind of table", function()
    local outer = assert(store:kv "counts")
    fill "a"
    for _, method in ipairs { "kv", "table" } do
      fixture.conflicts("another writer", counter {
        init = function(_, own) counts = assert(own[method](own, "counts")) end,
        on_record = function()
          counts:entry "a"
          assert(support.aside(outer, "put", "a", method))
          counts:get "a"
          assert(counts:put("a", 1))
        end,
      })
    end
  end)

  for name, read in pairs {
    get = function() return counts:get "a" end,
    pairs = function() return counts:pairs()() end,
    range = function() return counts:range()() end,
    floor = function() return counts:floor "b" end,
  } do
    it("notices a change of a key that it has read by " .. name, function()
      local outer = assert(store:kv "counts")
      fill "a"
      for _, options in ipairs { {}, { ttl = "1h" } } do
        for _, method in ipairs { "put", "delete" } do
          assert(outer:put("a", 1, options) and outer:put("z", 1))
          fixture.conflicts('another writer has changed key .a', counter { on_record = function()
            assert(read())
            if method == "put" then assert(support.aside(outer, "put", "a", 5, options)) end
            if method == "delete" then assert(support.aside(outer, "delete", "a")) end
            assert(counts:get "z" and counts:put("a", 2))
          end })
          assert.equal(method == "put" and "5" or nil, (outer:get "a"))
        end
      end
    end)
  end

  it("has no conflict with expiry, or with a writer of other keys", function()
    local outer = assert(store:kv "counts")
    assert(outer:put("gone", 1, { ttl = "1ms" }) and outer:put("a", 1, { ttl = "100ms" }))
    support.now = support.now + 1
    fill "a"
    assert(drain(counter { on_record = function()
      assert(counts:pairs()() and not counts:get "gone")
      support.now = support.now + 100
      assert(store:maintain() and support.aside(outer, "put", "other", 1))
      assert(counts:put("a", 2) and counts:put("gone", 2))
    end }))
    assert.same({ a = "2", gone = "2", other = "1" }, contents "counts")
  end)

  it("can be closed by its script, and ends with its store", function()
    fill "aaa"
    local job, calls = nil, 0
    job = assert(store:job(counter {
      on_record = function() job:close() end, on_done = function() calls = calls + 1 end,
    }))
    assert(job:run())
    assert.same({ "stopped", 1, 1 }, { job:stats().state, job:stats().records, calls })
    job = assert(store:job(counter()))
    assert(job:wait() and input:append("a", "v") and store:close())
    fixture.store = support.open(fixture.path)
    assert.equal(1, drain(counter()).records)
    assert.equal("stopped", job:stats().state)
  end)

  it("does not apply from again when a standby takes over", function()
    fill "a"
    local first = assert(store:job(counter(), { from = "latest" }))
    local second = assert(store:job(counter(), { from = "latest" }))
    assert(first:wait() and second:wait() and input:append("b", "v"))
    assert.equal("timeout", select(3, second:wait(0)))
    assert(first:close() and second:wait() and second:close())
    assert.same({ b = "1" }, contents "counts")
  end)

  it("keeps the commits of several jobs, and the host's debug hook", function()
    fill "a"
    local function hook() end
    local jobs = {}
    debug.sethook(hook, "", 1e9)
    for i = 1, 2 do
      jobs[i] = assert(store:job { group = "g" .. i, topics = { "t" }, on_record = hook })
      assert(jobs[i]:wait())
    end
    local found = debug.gethook()
    debug.sethook()
    fill "b"
    assert(jobs[1]:wait() and jobs[1]:close() and jobs[2]:close() and found == hook)
    support.now = support.now + 30 * 86400000
    assert(support.open(fixture.path):maintain())
    assert.same({ "g1", "g2" }, store:groups())
  end)
end)
