-- A job with tables whose script is edited, or that starts again.
local core = require "sediment.core"
local disk = require "disk"
local fixture = require "job.fixture"
local job_script = require "sediment.job.script"
local runner = require "sediment.job.runner"
local support = require "support"

local drain, fails, contents = fixture.drain, fixture.fails, fixture.contents

local store, input

local function nothing() end

local function script(fields)
  local result = {
    group = "g", topics = { "t" }, tables = { copy = {} },
    on_record = function(r, db)
      assert(r.value and db.copy:put(r.key, r.value) or db.copy:delete(r.key))
    end,
  }
  for name, value in pairs(fields or {}) do result[name] = value end
  return result
end

local function fill(keys)
  for key in keys:gmatch "%S" do assert(input:append(key, "v")) end
end

-- The tombstone of the key a is removed before the job reads it.
local function miss_deletion()
  assert(input:append("a", nil))
  fill "z"
  support.purge(input)
end

local function warnings(...) return table.concat(assert(drain(...)).warnings, "\n") end

local function begin() store, input = fixture.begin { cleanup_policy = "compact,delete" } end

describe("a job whose hook writes a table", function()
  before_each(function() store, input = fixture.begin { cleanup_policy = "compact" } end)
  after_each(fixture.cleanup)

  local function daily(hook, day, fields)
    local result = script(fields)
    result.tables.daily = result.tables.daily or {}
    result.tick_ms = hook == "on_tick" and 1 or nil
    result[hook] = function(db) assert(db.daily:put(day, "row")) end
    return result
  end

  -- A table with only one row would be a summary; see summary_spec.lua.
  local function two_days(hook, fields)
    local result = daily(hook, nil, fields)
    result[hook] = function(db)
      assert(db.daily:put("day0", "row") and db.daily:put("day1", "row"))
    end
    return result
  end

  local function run(given, options)
    local job = assert(store:job(given, options))
    assert(job:wait(60000))
    while given.on_tick and not next(contents "daily") do assert(job:run(10)) end
    assert(job:close())
  end

  for _, hook in ipairs { "on_done", "on_tick" } do
    for name, damage in pairs {
      ["missed deletions"] = miss_deletion,
      ["a deleted table"] = function() assert(store:delete_topic "copy") end,
    } do
      it(("keeps the rows of %s after %s"):format(hook, name), function()
        fill "ab"
        run(two_days(hook))
        damage()
        fails("policy", "cannot rebuild its tables: on_tick or on_done", daily(hook, "day2"))
        assert.same({ day0 = "row", day1 = "row" }, contents "daily")
      end)
    end
  end

  it("keeps a row from before the first record, even if the hook is gone", function()
    run(two_days "on_done")
    local without = script { tables = { copy = {}, daily = {} } }
    fill "ab"
    run(without)
    miss_deletion()
    fails("policy", "on_tick or on_done", without)
  end)

  it("starts again once it has on_reset, also after --keep-state", function()
    fill "ab"
    run(daily("on_done", "day1"))
    miss_deletion()
    run(daily("on_done", "day2"), { keep_state = true })
    miss_deletion()
    local tables = { copy = {}, daily = { keep = true } }
    run(daily("on_done", "day3", { on_reset = nothing, tables = tables }))
    assert.same({ b = "v", z = "v" }, contents "copy")
    assert.same({ day1 = "row", day2 = "row", day3 = "row" }, contents "daily")
  end)

  it("stops once its on_reset is gone", function()
    fill "ab"
    run(two_days("on_done", { on_reset = nothing }))
    miss_deletion()
    fails("policy", "on_tick or on_done", daily("on_done", "day2"))
  end)

  it("starts again for a new schema only with force, and can then be rebuilt", function()
    fill "ab"
    run(two_days "on_done")
    local without = script { schema = 2, tables = { copy = {}, daily = {} } }
    fails("policy", "cannot rebuild the tables: on_tick or on_done .*'daily'", without)
    assert.same({ day0 = "row", day1 = "row" }, contents "daily")
    run(without, { force = true })
    miss_deletion()
    run(without)
    assert.same({ { b = "v", z = "v" }, {} }, { contents "copy", contents "daily" })
  end)

  it("starts again if that is on_commit, or if on_record writes nothing", function()
    fill "ab"
    local notes = daily("on_done", "day1", { group = "notes", on_record = nothing })
    notes.tables = { notes = {} }
    function notes.on_done(db) assert(db.notes:incr("runs", 1, { init = 0 })) end
    run(notes)
    run(daily("on_commit", "day1"))
    miss_deletion()
    run(notes)
    run(daily("on_commit", "day2"))
    assert.same({ { runs = "1" }, { day2 = "row" } }, { contents "notes", contents "daily" })
  end)

  it("starts again if that is the on_close of an idle window", function()
    local function close(key, n, _, _, db) assert(db.copy:put(key, n)) end
    local open = { size_ms = 10, grace_ms = 0, idle_ms = 0, on_close = close }
    local idle = script { windows = { open = open } }
    function idle.on_record(r, db) db.open:add(r.key, r, function(n) return (n or 0) + 1 end) end
    assert(input:append("a", "v", { timestamp = 100 }))
    run(idle)
    assert.same({ a = "1" }, contents "copy")
    assert(store:delete_topic "copy")
    run(idle)
    assert.same({ a = "1" }, contents "copy")
  end)
end)

describe("a job that has skipped records with --from", function()
  before_each(begin)
  after_each(fixture.cleanup)

  for name, case in pairs {
    ["at its first start"] = {}, ["later"] = { has_run = true },
    ["with on_reset"] = { on_reset = nothing }, ["at an offset"] = { from = 2 },
  } do
    it("stops instead of counting them, " .. name, function()
      local job = script { on_reset = case.on_reset }
      fill "xy"
      if case.has_run then assert(drain(job)) end
      assert(drain(job, { from = case.from or "latest" }))
      fill "ab"
      assert(drain(job))
      miss_deletion()
      fails("policy", "has skipped records", job)
      assert.same({ a = "v", b = "v" }, contents "copy")
    end)
  end

  for _, policy in ipairs { "delete", "compact" } do
    it("starts and resumes although they are corrupt, with the policy " .. policy, function()
      fill "x"
      assert(input:alter { cleanup_policy = policy } and input:roll())
      support.damaged()
      local segment = fixture.path .. "/t-0/" .. disk.log(0)
      disk.write(segment, disk.read(segment):sub(1, -3) .. "??")
      assert(drain(script(), { from = "latest" }))
      fill "a"
      assert.equal(1, drain(script()).records)
    end)
  end

  it("can be rebuilt again after --from earliest", function()
    fill "ab"
    assert(drain(script(), { from = "latest" }) and drain(script(), { from = "earliest" }))
    miss_deletion()
    assert(drain(script()))
    assert.same({ b = "v", z = "v" }, contents "copy")
  end)

  it("can be rebuilt if only compacted offsets come before its start", function()
    fill "aab"
    support.purge(input)
    assert(drain(script(), { from = 1 }))
    miss_deletion()
    assert(drain(script()))
    assert.same({ b = "v", z = "v" }, contents "copy")
  end)
end)

describe("a job that starts again", function()
  before_each(begin)
  after_each(fixture.cleanup)

  local function window(options)
    options.size_ms, options.grace_ms = options.size_ms or 1000, options.grace_ms or 0
    options.on_close = nothing
    return { open = options }
  end

  for name, start in pairs {
    from = function() return script(), { from = "earliest" } end,
    ["a new schema"] = function() return script { schema = 2 } end,
    ["a seek"] = function()
      require("sediment.admin.groups.positions").seek(store, "g", "earliest", { topics = { "t" } })
      return script()
    end,
  } do
    it("needs force only if some of its input was deleted, after " .. name, function()
      fill "abc"
      assert(drain(script()))
      assert.equal("", warnings(start()))
      assert(drain(script()) and input:delete_records(2))
      local job, options = start()
      fails("policy", "cannot rebuild the tables: offsets 0 to 1 of t%-0", job, options)
      assert.same({ a = "v", b = "v", c = "v" }, contents "copy")
      assert.equal("", warnings(job, { from = options and options.from, force = true }))
      assert.same({ c = "v" }, contents "copy")
    end)
  end

  it("needs no force in a first run, or if its input was recreated", function()
    fill "ab"
    assert(input:delete_records(1))
    assert.equal("", warnings(script(), { from = "earliest" }))
    fill "c"
    assert(drain(script()) and store:delete_topic "t" and store:topic("t", {}))
    fails("policy", "recreated", script())
    assert.equal("", warnings(script(), { from = "earliest" }))
    assert.same({}, contents "copy")
  end)

  it("needs no force after it has rebuilt the table of a deleted group", function()
    fill "a"
    assert(drain(script()) and store:delete_group "g")
    assert(drain(script { group = "new" }, { from = "earliest" }))
    assert.equal("", warnings(script { group = "new", schema = 2 }))
    assert.same({ a = "v" }, contents "copy")
  end)

  it("needs tables for a schema", function()
    assert.error_matches(function()
      assert(store:job { group = "g", topics = { "t" }, schema = 1, on_record = nothing })
    end, "schema: .*declare tables or windows")
  end)

  it("does not warn if only its group was deleted", function()
    fill "a"
    assert(drain(script()) and store:delete_group "g")
    assert.equal("", warnings(script(), { from = "earliest" }))
  end)

  it("says so again, and needs no second force, if the last run has ended meanwhile", function()
    fill "ab"
    assert(drain(script()) and input:delete_records(1))
    local broken = script { schema = 2, on_reset = function() error "broken" end }
    fails("script", "broken", broken, { force = true })
    fixture.log = ""
    assert(drain(script { schema = 2 }))
    assert.matches("from an empty state; emptying 'copy'", fixture.log)
  end)

  it("names the tables that it empties", function()
    local job = script { tables = { copy = {}, lookup = {} }, windows = window {} }
    fill "a"
    assert(drain(job) and drain(job, { from = "earliest" }))
    assert.matches("starting again from an empty state; emptying 'copy', 'open'\n", fixture.log)
  end)

  for problem, fields in pairs {
    formt = { tables = { copy = { formt = "json" } } },
    jsn = { tables = { copy = {}, other = { format = "jsn" } } },
    on_change = { tables = { copy = { on_change = true } } },
    ["topic 't'"] = { windows = { t = window {}.open } },
    size_ms = { windows = window { size_ms = "soon" } },
  } do
    it("empties nothing if the script has a bad option: " .. problem, function()
      fill "a"
      assert(drain(script()))
      fails("script", problem, script(fields), { from = "earliest" })
      fields.schema = 2
      fails("script", problem, script(fields))
      assert.same({ a = "v" }, contents "copy")
      assert.equal(0, drain(script()).records)
    end)
  end

  -- Returns how often a start has offered to yield, and the size of its largest transaction.
  local function measure_start(given)
    local yields, most, run = 0, 0, nil
    local function succeed() return true end
    local host = {
      clock = { monotonic_ms = core.monotonic_ms, wall_ms = core.wall_ms }, notify = nothing,
      should_stop = nothing, confirm_appends = succeed, flush_output = succeed,
      progress = function() return {} end,
      pace = function() yields, most = yields + 1, math.max(most, run.output.outbox.bytes) end,
    }
    local options = { store = store, group = "g", locks = {} }
    run = runner.open(assert(job_script.new(given, "spec", {})), options, host)
    run:begin()
    run:close()
    runner.unlock(options)
    return yields, most
  end

  it("lets an event loop run while it checks its input and empties its windows", function()
    local job = script { windows = window {} }
    function job.on_record(r, db) db.open:add(r.key, r, function() return 1 end) end
    for i = 1, 3000 do assert(input:append(i .. ("k"):rep(1000), "v", { timestamp = 5 })) end
    assert(drain(job))
    job.schema = 2
    local yields, most = measure_start(job)
    assert.is_true(yields >= 2 * 3000, yields) -- for the decision, and for the window's warning
    assert.is_true(most > 500000 and most < 1100000, most)
  end)
end)

describe("an edited script", function()
  before_each(begin)
  after_each(fixture.cleanup)

  -- It writes the added table only for the key w.
  local function extended(fields)
    local result = script(fields)
    result.tables = { copy = {}, added = {}, lookup = {} }
    function result.on_record(r, db)
      assert(db.copy:put(r.key, db.lookup:get(r.key) or "v"))
      if r.key == "w" then assert(db.added:put(r.key, "v")) end
    end
    return result
  end

  it("stops when it first writes a table that was declared later", function()
    fill "a"
    assert(drain(script()))
    fill "b"
    assert.equal("", warnings(extended()))
    fill "ww"
    fails("policy", "table 'added' was declared after", extended { commit_every = 1 })
    assert.same({ { a = "v", b = "v" }, {} }, { contents "copy", contents "added" })
    assert.equal("", warnings(extended(), { keep_state = true }))
    fill "w"
    assert.equal("", warnings(extended()))
    assert.same({ a = "v", b = "v", w = "v" }, contents "copy")
  end)

  it("stops at the first table of a job that has had none", function()
    fill "a"
    assert(drain(script { tables = {}, on_record = nothing }))
    fill "b"
    fails("policy", "table 'copy' was declared after", script())
  end)

  it("stops at the first table of a job without state, unless that has written it", function()
    assert(store:kv("added"):put("w", "v"))
    fill "a"
    assert(drain { group = "g", topics = { "t" }, on_record = nothing })
    fill "w"
    fails("policy", "table 'copy' was declared after", extended())
    local function put(r, db) assert(db.added:put(r.key, "new")) end
    assert.equal("", warnings(script { tables = { added = {} }, on_record = put }))
  end)

  for name, prepare in pairs {
    ["before the first record"] = function() assert(drain(script())) end,
    ["from the start"] = function() assert(input:append("a", "v") and drain(extended())) end,
    ["with a new schema"] = function()
      assert(input:append("a", "v") and drain(script { schema = "old" }))
    end,
    ["in place of opening it in init"] = function()
      local function init(_, own) assert(own:kv "copy" and own:kv "added") end
      assert(input:append("a", "v") and drain(fixture.script { init = init, on_record = nothing }))
    end,
  } do
    it("accepts a table that was declared " .. name, function()
      prepare()
      fill "w"
      assert.equal("", warnings(extended()))
    end)
  end

  it("stops at a new input in place of an earlier one", function()
    assert(store:topic("u", {}):append("u", "v") and store:topic("v", {}))
    fill "a"
    assert(drain(script()))
    assert.equal("", warnings(script { topics = { "t", "v" } }))
    assert.equal("", warnings(script { topics = { "t" } }))
    fails("policy", "the script reads topic 'u' in place of 't'", script { topics = { "u" } })
    assert.same({ a = "v" }, contents "copy")
    assert(drain(script { topics = { "u" } }, { keep_state = true }))
    assert.equal("", warnings(script { topics = { "u" } }))
    assert.same({ a = "v", u = "v" }, contents "copy")
    fails("policy", "the log cannot rebuild", script(), { from = "earliest" })
    assert.equal("", warnings(script(), { from = "earliest", force = true }))
  end)

  it("stops at it, and keeps its tables, if the earlier input was deleted", function()
    fill "a"
    assert(drain(script()) and store:delete_topic "t")
    input = assert(store:topic("u", { cleanup_policy = "compact" }))
    fill "b"
    fails("policy", "topic 'u' in place of 't'", script { topics = { "u" } })
    assert(drain(script { topics = { "u" } }, { keep_state = true }))
    miss_deletion()
    fails("policy", "the log cannot rebuild", script { topics = { "u" } })
  end)

  local window_options = { size_ms = 1000, grace_ms = 0, on_close = nothing }
  for field, options in pairs { tables = {}, windows = window_options } do
    it("empties one of its " .. field .. " that a typo has hidden when it started again", function()
      local function counting(name, schema)
        local result = script { schema = schema, tables = {} }
        result[field] = { [name] = options }
        function result.on_record(r, db)
          if field == "tables" then return assert(db.sums:incr("k", 1, { init = 0 })) end
          db.sums:add("k", r, function(n) return (n or 0) + 1 end)
        end
        return result
      end
      fill "ab"
      assert(drain(counting "sums"))
      local before = contents "sums"
      fails("script", "sums", counting("smus", 2))
      assert.equal(2, drain(counting("sums", 2)).records)
      assert.same(before, contents "sums")
    end)
  end

  it("stops at a table that returns after it has missed records, even after an idle run", function()
    fill "w"
    assert(drain(extended()))
    fill "w"
    assert(drain(script()) and drain(extended()))
    fill "w"
    fails("policy", "table 'added' was declared after", extended())
  end)

  it("keeps its tables if one returns together with a new input", function()
    fill "w"
    assert(drain(extended()) and store:topic("u", {}))
    fill "a"
    assert(drain(script()))
    fails("policy", "topic 'u' in place of 't'", extended { topics = { "u" } })
    assert(drain(extended { topics = { "u" } }, { keep_state = true }))
    assert.same({ { a = "v", w = "v" }, { w = "v" } }, { contents "copy", contents "added" })
  end)

  it("accepts one that has missed none", function()
    fill "w"
    assert(drain(extended()) and drain(script()))
    fill "w"
    assert.equal("", warnings(extended()))
  end)

  it("is a new job once its group and its tables were deleted", function()
    fill "a"
    assert(drain(script { dead_letter = "dead", on_record = error }))
    fill "a"
    assert(drain(script()) and store:delete_group "g" and store:delete_topic "copy")
    input = assert(store:topic("u", { cleanup_policy = "compact" }))
    fill "a"
    assert.equal("", warnings(script { topics = { "u" }, schema = 2 }))
    miss_deletion()
    assert(drain(script { topics = { "u" }, schema = 2 }))
    assert.same({ z = "v" }, contents "copy")
  end)

  it("logs the first record that it sets aside, with the error", function()
    fill "abc"
    local typo = script { dead_letter = "dead", on_record = function() error("a\ntypo", 0) end }
    assert.matches("^the job sets records aside in topic 'dead'; the first is t%-0@0[^\n]*a typo$",
      warnings(typo))
  end)
end)
