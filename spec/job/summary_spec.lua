-- A job whose hook only replaces a summary row starts again by itself. Deleting the job's other
-- table is the cause here; compat/summary_spec.lua has a missed deletion.
local Output = require "sediment.job.output"
local fixture = require "job.fixture"

local STOP = "on_tick or on_done has written"

describe("a job with a summary row", function()
  local store, input
  local transact = Output.transact

  local function add_name(record, db) assert(db.names:put(record.key, "")) end
  local function summarize(db) assert(db.summary:put("users", db.names:count())) end
  local function nothing() end

  local function script(more)
    return fixture.script({
      tables = { names = {}, summary = {}, other = {} }, on_record = add_name, on_done = summarize,
    }, more)
  end

  local function run(more, options)
    assert(input:append("k" .. input:latest(), ""))
    assert(fixture.drain(script(more), options))
  end

  -- Without a write of on_done, the summary shows whether the start has kept its row.
  local function start_again()
    assert(store:delete_topic "names")
    assert(fixture.drain(script { on_done = nothing }))
    assert.equal(input:latest(), assert(store:kv "names"):count())
    return fixture.contents "summary"
  end

  local function stops(more)
    local before = fixture.words "summary"
    assert(store:delete_topic "names")
    fixture.fails("policy", STOP, script(more))
    assert.equal(before, fixture.words "summary")
  end

  before_each(function() store, input = fixture.begin() end)
  after_each(function()
    Output.transact = transact
    fixture.cleanup()
  end)

  it("starts again any number of times, and keeps the row", function()
    run()
    run()
    for _ = 1, 2 do assert.same({ users = "2" }, start_again()) end
    assert.matches("emptying 'names'\n", fixture.log)
    assert.not_matches("warning", fixture.log)
    run()
    assert.same({ users = "3" }, start_again())
    assert.equal("users=1 users=2 users=3", fixture.words "summary")
  end)

  it("does so while it runs, with a row of on_tick", function()
    assert(input:append("a", ""))
    local job = assert(store:job(script { on_tick = summarize, tick_ms = 1, on_done = nothing }))
    local function await(count)
      repeat assert(job:run(10)) until fixture.contents("summary").users == count
    end
    await "1"
    assert(store:delete_topic "names" and input:append("b", ""))
    await "2"
    assert(job:close())
    for _, _, value in store:topic("summary"):records() do assert.is_string(value) end
  end)

  for commits = 1, 4 do
    it("keeps the row if that start is interrupted after commit " .. commits, function()
      run()
      assert(store:delete_topic "names")
      local left = commits
      function Output.transact(...)
        transact(...)
        left = left - 1
        if left == 0 then error("interrupted", 0) end
      end
      fixture.drain(script { on_done = nothing })
      Output.transact = transact
      run()
      assert.equal("users=1 users=2", fixture.words "summary")
    end)
  end

  for name, edit in pairs {
    ["has had a second key"] = { on_done = function(db) assert(db.summary:put("day", 1)) end },
    ["was incremented"] = { on_done = function(db) db.summary:incr("users", 1, { init = 0 }) end },
    ["was read by on_record"] = { on_record = function(_, db) db.summary:get "users" end },
    ["was read by init"] = { init = function(db) db.summary:count() end },
    ["was written by on_record"] = { on_record = function(_, db) db.summary:put("users", 9) end },
    ["was written by on_commit"] = { on_commit = function(db) db.summary:put("users", 9) end },
    ["is not the hook's only output"] = { on_done = function(db) db.names:put("k0", "x") end },
  } do
    edit.on_done = edit.on_done or nothing
    for when, edits in pairs { first = { edit, {}, {} }, second = { {}, edit, {} } } do
      it(("stops if the summary %s in the %s run"):format(name, when), function()
        for _, each in ipairs(edits) do run(each) end
        stops()
      end)
    end
  end

  it("stops if another program has written the row, even if compaction hides that", function()
    run()
    assert(store:kv("summary"):put("users", 1))
    run()
    local topic = store:topic "summary"
    assert(topic:roll() and topic:compact())
    stops()
  end)

  it("stops if another program has replaced the table by one of the same length", function()
    run()
    assert(store:delete_topic "summary" and store:kv("summary"):put("users", 1))
    stops()
  end)

  it("stops if only one of the hook's two tables is a summary", function()
    local function on_done(db)
      summarize(db)
      assert(db.other:put("day" .. db.names:count(), ""))
    end
    run { on_done = on_done }
    assert.same({ users = "1" }, start_again())
    run { on_done = on_done }
    stops()
  end)

  it("stops if the script has lost a table, which that start would not empty", function()
    run { on_record = function(record, db)
      add_name(record, db)
      assert(db.other:put("k", ""))
    end }
    assert(store:delete_topic "names")
    local edited = script { tables = { names = {}, summary = {} } }
    edited.on_done = nil
    fixture.fails("policy", STOP, edited)
  end)

  it("loses the row with from, and then knows the summary again", function()
    run()
    run({ on_done = nothing }, { from = "earliest" })
    assert.same({}, fixture.contents "summary")
    run()
    assert.same({ users = "3" }, start_again())
  end)

  for name, value in pairs { schema = 2, on_reset = nothing } do
    it("loses the row with " .. name, function()
      run()
      assert(store:delete_topic "names")
      run { [name] = value, on_done = nothing }
      assert.same({}, fixture.contents "summary")
    end)
  end
end)
