-- A mistake of the program would fail all of the input, so none of that is set aside.
local mistakes = require "sediment.base.mistakes"
local jobs = require "job.fixture"
local new_loop = require "lifecycle.loop"
local queues = require "queue.fixture"
local support = require "support"
local views = require "view.fixture"

local PROBLEM = "the program has made a mistake"

local function blunder() error(mistakes.note(PROBLEM)) end

describe("a mistake of the program", function()
  after_each(jobs.cleanup)

  for name, fields in pairs { ["without state"] = {}, ["with tables"] = { tables = {} } } do
    for where, call in pairs {
      ["in on_record"] = blunder,
      ["in a transaction"] = function(store) return store:transaction(blunder) end,
    } do
      it(("%s stops a job %s at its record"):format(where, name), function()
        local store, input = jobs.begin()
        for n = 1, 3 do assert(input:append("k", n)) end
        local is_corrected, own = false, nil
        fields.group, fields.topics, fields.dead_letter = "g", { "t" }, "bad"
        function fields.init(_, given) own = given end
        function fields.on_record(record)
          if record.offset > 0 and not is_corrected then call(own) end
        end
        jobs.fails("script", PROBLEM, fields)
        is_corrected = true
        assert.equal(2, assert(jobs.drain(fields)).records)
        assert.equal(0, store:topic("bad"):latest())
      end)
    end
  end

  it("is remembered while another coroutine makes another", function()
    local _, message = pcall(blunder)
    mistakes.note "another one"
    assert.is_true(mistakes.is(message))
  end)

  it("includes a write to a job's table in a transaction of the program's store", function()
    local store, input = jobs.begin()
    assert(input:append("k", "1"))
    jobs.fails("script", "bypasses the transaction", {
      group = "g", topics = { "t" }, dead_letter = "bad", tables = { accounts = {} },
      on_record = function(_, db)
        assert(db.accounts:put("a", "1"))
        store:transaction(function() db.accounts:put("a", "2") end)
      end,
    })
  end)

  it("includes a time in seconds, unless the record has brought it", function()
    local store, input = jobs.begin()
    local out = assert(store:topic("out", {}))
    assert(input:append("k", '{"at":1700000001}') and input:append("k", "{}"))
    jobs.fails("script", "1700000000 is in seconds", {
      group = "g", topics = { "t" }, dead_letter = "bad",
      on_record = function(record)
        out:append("k", "v", { timestamp = tonumber(record.value:match "%d+") or 1700000000 })
      end,
    })
    assert.equal(1, store:topic "bad":latest())
  end)

  it("stops a job with on_batch, which repeats any other failure", function()
    local _, input = jobs.begin()
    assert(input:append("k", "v"))
    local job = assert(jobs.store:job { group = "g", topics = { "t" }, on_batch = blunder })
    assert.matches(PROBLEM, select(2, job:wait(2000)))
    assert.equal("failed", job:stats().state)
    assert(job:close())
    local corrected = { group = "g", topics = { "t" }, on_batch = function() end }
    assert.equal(1, assert(jobs.drain(corrected)).records)
  end)

  for kind, view in pairs {
    map = { from = "rows", map = blunder },
    reduce = { from = "rows", reduce = blunder, collect = function(_, v) v:emit("all", 1) end },
  } do
    it("in a view's " .. kind .. " stops the job, and lists no failure", function()
      views.begin()
      views.put("rows", { a = { n = 1 } })
      views.fails("script", PROBLEM, views.script({ v = view }, "1"))
      assert.same({}, views.failures "v")
    end)
  end

  it("is raised by a queue:work that blocks, and uses up no attempt", function()
    queues.begin()
    queues.add "a"
    local queue = queues.open { attempts = 1 }
    assert.error_matches(function() queue:work(blunder, { timeout_ms = 0 }) end, PROBLEM)
    assert.equal(1, queues.take(queue).attempt)
  end)

  it("postpones the task of a queue:work in the background", function()
    queues.begin()
    queues.add "a"
    local scheduler, turn = new_loop()
    function scheduler.log() end
    local store = support.open(queues.path, { scheduler = scheduler })
    local queue, attempts = queues.open({ attempts = 1 }, store), {}
    assert(queue:work(function(task)
      attempts[#attempts + 1] = task.attempt
      if #attempts < 3 then blunder() end
    end))
    for _ = 1, 2000 do
      if attempts[3] then break end
      queues.pass(100)
      turn()
    end
    assert.same({ 1, 1, 1 }, attempts)
    assert(queue:close())
  end)
end)
