-- While a job that has started again is catching up, the tables that it has emptied are not read.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local SCRIPT = [[
return {
  group = "totals", topics = { "visits" }, commit_every = 2,
  tables = { counts = {}, prices = {}, days = { keep = true } },
  on_record = function(record, db)
    if record.offset == 5 and arg[1] == "kill" then os.execute "kill -9 $PPID" end
    assert(db.counts:incr("k", tonumber((db.prices:get "k")), { init = 0 }))
    assert(db.days:put("monday", "open"))
  end,
}]]
local READER = [[
local kv = assert(assert(require "sediment".open(...)):kv "counts")
print(kv:ready(), (pcall(kv.get, kv, "k")))]]

describe("a table that a job has emptied", function()
  local path, directory, store, handles

  local function run(...)
    return select(3, scripts.sediment(directory, "run", "-q", "--store", path, "totals.lua", ...))
  end

  local function read_in_other_program() return (scripts.run(directory, "reader.lua", path)) end

  local function open_handles()
    return {
      assert(store:kv "counts"), assert(store:table "counts"),
      assert(store:table("counts", { shared = true })), assert(support.open(path):kv "counts"),
    }
  end

  local function assert_unreadable(list)
    for _, tbl in ipairs(list) do
      assert(tbl:update()) -- Until then, a table in memory has the old totals.
      assert.is_false(tbl:ready())
      for _, method in ipairs { "get", "count", "pairs" } do
        local err = support.raised(tbl[method], tbl, method == "get" and "k" or nil)
        assert.matches("table counts is incomplete", tostring(err))
      end
    end
  end

  local function assert_total(expected)
    for _, tbl in ipairs(handles) do
      assert(tbl:update())
      assert.same({ true, expected }, { tbl:ready(), tonumber((tbl:get "k")) })
    end
    assert.equal("true\ttrue\n", read_in_other_program())
  end

  -- Its run fails at the record with that offset.
  local function start_job(options, failing_offset, schema)
    return assert(store:job({
      group = "totals", topics = { "visits" }, commit_every = 2, schema = schema,
      tables = { counts = {} },
      on_record = function(record, db)
        assert(record.offset ~= failing_offset, "a bug")
        assert(db.counts:incr("k", 1, { init = 0 }))
      end,
    }, options))
  end

  before_each(function()
    path, directory = support.path(), support.foreign()
    store = support.open(path)
    local visits = assert(store:topic("visits", { retention_ms = -1 }))
    for _ = 1, 8 do assert(visits:append("k", "v")) end
    assert(assert(store:kv "prices"):put("k", 1))
    disk.write(directory .. "totals.lua", SCRIPT)
    disk.write(directory .. "reader.lua", READER)
    assert.equal(0, run())
    handles = open_handles()
    assert_total(8)
  end)

  after_each(support.cleanup)

  it("is unreadable after a kill, until a run has caught up", function()
    assert.equal(137, run("kill", "--from", "earliest"))
    assert.equal(137, run "kill")
    assert_unreadable(handles)
    assert.equal("false\tfalse\n", read_in_other_program())
    assert.equal("1", (store:kv "prices":get "k"))
    assert.equal("open", (store:kv "days":get "monday"))
    assert.equal(0, run())
    assert_total(8)
  end)

  for cause, start in pairs { from = { { from = "earliest" } }, schema = { nil, 2 } } do
    it("is unreadable in the job's own program after a start by " .. cause, function()
      local job = start_job(start[1], 5, start[2])
      assert.matches("a bug", (select(2, job:wait())))
      assert(job:close())
      assert_unreadable(handles)
      assert_unreadable(open_handles())
      job = start_job(nil, nil, start[2])
      assert(job:wait())
      assert_total(8)
      assert(job:close())
    end)
  end

  it("is readable again if the job has skipped the whole log", function()
    assert.equal(0, run("--from", "latest"))
    assert_total(nil)
  end)

  it("stays readable if the job only lags, or may not start again", function()
    local visits = assert(store:topic "visits")
    assert(visits:append("k", "v") and visits:delete_records(8))
    assert.equal(1, run("--from", "earliest"))
    assert_total(8)
  end)

  it("may be read by the job's script through a handle of the program", function()
    local job = assert(store:job {
      group = "totals", topics = { "visits" }, schema = 2, tables = { counts = {}, unused = {} },
      on_record = function(_, db)
        handles[1]:get "k"
        assert(db.counts:incr("k", 1, { init = 0 }))
      end,
    })
    assert(job:wait(60000) and job:close())
    assert_total(8)
    assert.is_true(store:kv "unused":ready())
  end)
end)
