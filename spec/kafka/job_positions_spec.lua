-- Jobs with a state on a cluster: recreated inputs, and the record of a job with tables.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local intervals = require "sediment.job.commit.intervals"
local kafka = require "sediment.kafka.core"
local producers = require "kafka.producers"
local real = require "kafka.real"
local support = require "support"

local PATIENCE_MS = 60000

describe("a job on a cluster", function()
  local input, store, name, jobs

  before_each(function()
    input, store, name = real.topic_of()
    jobs = {}
    function Scheduler.blocking.host.log() end
  end)
  after_each(function()
    for _, job in ipairs(jobs) do job:close() end
    Scheduler.blocking.host.log = nil
    real.close_all()
    support.cleanup()
  end)

  local function start(script)
    script.group, script.topics = script.group or name, { name }
    jobs[#jobs + 1] = assert(store:job(script, { state_dir = support.foreign() .. "state" }))
    return jobs[#jobs]
  end

  local function fill(topic, values)
    for value in values:gmatch "." do assert(topic:append("k", value)) end
  end

  it("starts again around its summary row, unless another program has written that", function()
    local counts, summary = name .. "_counts", name .. "_summary"
    local function run()
      fill(input, "a")
      local job = start {
        tables = { [counts] = {}, [summary] = {} },
        on_record = function(_, db) assert(db[counts]:incr("k", 1, { init = 0 })) end,
        on_done = function(db) assert(db[summary]:put("n", (db[counts]:get "k"))) end,
      }
      local done, message = job:wait(PATIENCE_MS)
      return job:close() and done, message
    end
    for _ = 1, 2 do assert(run()) end
    assert(store:delete_topic(counts))
    assert(run())
    assert(store:topic(summary):append("n", "other"))
    assert(store:delete_topic(counts))
    assert.matches("on_tick or on_done has written", select(2, run()))
    assert.equal("n=1 n=2 n=3 n=other", support.words(store:topic(summary):records()))
  end)

  -- Another connection does it, so the job's consumer is not told.
  local function refill(values)
    local other = real.open()
    assert(other:delete_topic(name))
    fill(assert(real.await(60, function()
      local again = other:topic(name, {})
      return again and again:latest() == 0 and again
    end)), values)
  end

  local function refill_while_running(script, values)
    local seen = ""
    function script.on_record(r) seen = seen .. r.value end
    fill(input, "ab")
    local job = start(script)
    assert(job:wait(PATIENCE_MS))
    refill(values)
    local done, message, code = job:wait(PATIENCE_MS)
    if code == "unknown_topic" then return nil end -- Its consumer has seen the deletion.
    return done and seen or message
  end

  for _, values in ipairs { "x", "xy", "xyz" } do
    it("stops with a checkpoint if its input is refilled with " .. values, function()
      local outcome = refill_while_running({ checkpoint = true }, values)
      if outcome then assert.matches("recreated, and the log cannot rebuild", outcome) end
    end)

    it("without an output starts again if its input is refilled with " .. values, function()
      local outcome = refill_while_running({ exactly_once = true, checkpoint = false }, values)
      if outcome then assert.matches(values .. "$", outcome) end
    end)
  end

  it("is stopped by a table that was refilled with the same records", function()
    if not kafka.topic_id(input) then return pending "no topic ids" end
    local counts
    local script = {
      exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(r) assert(counts:put(r.key, r.value)) end,
    }
    fill(input, "a")
    local job = start(script)
    assert(job:wait(PATIENCE_MS) and job:close() and store:delete_topic(name .. "-counts"))
    fill(assert(real.await(60, function()
      local again = store:topic(name .. "-counts", { cleanup_policy = "compact" })
      return again and again:latest() == 0 and again
    end)), "aaaa")
    assert.matches("deleted or recreated", (select(2, start(script):wait(PATIENCE_MS))))
  end)

  it("leaves the commit of an idle partition alone while its table grows", function()
    input, store, name = real.topic_of { partitions = 2 }
    local counts
    local job = start {
      exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(r) assert(counts:incr(r.key, 1, { init = 0 })) end,
    }
    -- The first commits and the regular renewals have all partitions.
    assert(real.await(120, function()
      assert(input:append("k", "v", { partition = 0 }) and job:wait(PATIENCE_MS))
      local commits = assert(store:group(name)).offsets[name]
      return commits[0].metadata:match "serial=%d+" ~= commits[1].metadata:match "serial=%d+"
    end))
  end)

  it("does not take a cluster's topic for the table that it had in a local store", function()
    local topic_marks = require "sediment.job.commit.topic_marks"
    local function none() return 0 end
    local mark = topic_marks.update(support.topic {}, nil, none, false)
    assert.is_false((select(2, topic_marks.update(input, mark, none, false))))
  end)

  for title, kind in pairs {
    ["a kv"] = { method = "kv", checkpoint = false },
    ["a table"] = { method = "table", checkpoint = false },
    ["a table, with a checkpoint"] = { method = "table", checkpoint = true },
    ["a table that on_record opens"] = { method = "table", checkpoint = true, is_late = true },
  } do
    it("outlasts a transaction that hides its commit from " .. title, function()
      local counts_name, id = name .. "-counts", real.fresh "id"
      local own, counts
      local function open() return assert(own[kind.method](own, counts_name)) end
      local topic = assert(store:topic(counts_name, { cleanup_policy = "compact" }))
      store = real.open { timeout_ms = 8000 }
      local job = start {
        exactly_once = true, checkpoint = kind.checkpoint,
        init = function(_, given)
          own = given
          counts = not kind.is_late and open()
        end,
        on_record = function(r)
          counts = counts or open()
          assert(counts:put("n", r.value == "a" and "a" or counts:get "n" .. r.value))
        end,
      }
      assert(job:wait(PATIENCE_MS))
      producers.leave_open(topic, counts_name, id)
      fill(input, "a")
      assert(real.await(60, function()
        assert(job:run(100))
        return (job:stats().error or ""):find "transaction"
      end))
      fill(input, "b")
      assert(job:run(2000))
      assert(real.open { transactional_id = id }:transaction(function() end)) -- This aborts it.
      assert(job:wait(PATIENCE_MS))
      local values = {}
      for _, _, value in topic:records() do values[#values + 1] = value end
      assert.same({ "a", "ab" }, values)
    end)
  end

  it("does not renew its offsets after each commit that outlasts the interval", function()
    local renew_ms, transact, transactions = intervals.RENEW_MS, kafka.transact, 0
    finally(function() intervals.RENEW_MS, kafka.transact = renew_ms, transact end)
    local counts
    local job = start {
      exactly_once = true, checkpoint = false, commit_every = 2,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(r) assert(counts:incr(r.key, 1, { init = 0 })) end,
    }
    fill(input, "a")
    assert(job:wait(PATIENCE_MS))
    fill(input, ("a"):rep(12))
    intervals.RENEW_MS, job.engine.run.renew_at = 200, 0
    function kafka.transact(...)
      if job.engine.run.counts.records < 13 then transactions = transactions + 1 end
      core.sleep_ms(intervals.RENEW_MS)
      return transact(...)
    end
    assert(job:wait(PATIENCE_MS))
    assert.is_true(transactions < 10, transactions) -- Five commits, and no renewal for each.
  end)

  -- The transaction stays open for a minute, so no spec that uses that topic may follow.
  it("finds its record behind another producer's open transaction", function()
    local counts
    local script = {
      exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(r) assert(counts:incr(r.key, 1, { init = 0 })) end,
    }
    local job = start(script)
    assert(job:wait(PATIENCE_MS) and job:close())
    real.transact(assert(store:topic "__sediment_jobs"), "__sediment_jobs", "open:1")
    fill(input, "a")
    job = start(script)
    assert(job:wait(PATIENCE_MS) and job:close())
    job = start(script)
    assert(job:wait(PATIENCE_MS))
    assert.same({}, job:stats().warnings)
  end)
end)
