-- What the hosts of a job do and report while a row of its views fails.
local fixture = require "view.fixture"
local scripts = require "scripts"
local support = require "support"

local get, put, raises = fixture.get, fixture.put, fixture.raises

local BAD_ROW = "view cards fails on row 'bad'"

local store, path

local function metric(name)
  return tonumber(store:metrics():match("\nsediment_job_" .. name .. '{group="g"} (%d+)'))
end

local function reads_as(expected, key)
  for _ = 1, 6000 do
    local is_read, value = pcall(get, "cards", key)
    if (is_read and value or "an error") == expected then return true end
    require("sediment.core").sleep_ms(10)
  end
  return false
end

describe("a failing row", function()
  before_each(function()
    store = fixture.begin()
    put("rows", { a = { n = 1 } })
    path = fixture.write_script 'cards = { from = "rows", map = function(r) return r.n + 0 end }'
    assert(fixture.drain(path))
    put("rows", { bad = {} })
  end)
  after_each(fixture.cleanup)

  it("makes each `sediment run` apply all records, and exit with 1", function()
    for n, flag in ipairs { "--quiet", "--quiet", "--from=earliest" } do
      put("rows", { a = { n = n + 1 } })
      local _, log, status = fixture.sediment("run", "views.lua", flag)
      assert.matches(BAD_ROW, log)
      assert.same({ 1, n + 1 }, { status, get("cards", "a") })
    end
    assert.matches("1 failing row, a view fails", (fixture.sediment "groups"))
    assert.same({ 1, 1 }, { metric "failed", metric "failing_rows" })
    put("rows", { bad = false })
    support.succeeded(fixture.sediment("run", "views.lua"))
    assert.not_matches("fail", (fixture.sediment "groups"))
    assert.same({ 0, 0 }, { metric "failed", metric "failing_rows" })
  end)

  it("does not stop `sediment run --follow`, whose metrics report it", function()
    local pipe, pid = scripts.start_sediment(fixture.directory, "run", "views.lua", "--follow",
      "-q", "--store", "store")
    finally(function()
      os.execute("kill " .. pid)
      pipe:read "*a"
      pipe:close()
    end)
    assert.is_true(reads_as("an error", "bad"))
    put("rows", { b = { n = 2 } })
    assert.is_true(reads_as(2, "b"))
    assert.same({ 1, 1 }, { metric "failed", metric "failing_rows" })
    put("rows", { bad = { n = 3 } })
    assert.is_true(reads_as(3, "bad"))
    assert.same({ 0, 0 }, { metric "failed", metric "failing_rows" })
  end)

  it("is returned by job:wait, but not by job:run, and the job keeps going", function()
    local job = assert(store:job(path))
    local done, message, code = job:wait()
    assert.same({ nil, "script", "failed" }, { done, code, job:stats().state })
    assert.matches(BAD_ROW, message)
    assert.same({ 1, 1 }, { metric "failed", metric "failing_rows" })
    put("rows", { b = { n = 2 } })
    assert.is_true(job:run(50))
    assert.equal(message, (select(2, job:wait())))
    assert.equal(2, get("cards", "b"))
    raises(BAD_ROW, get, "cards", "bad")
    put("rows", { bad = false })
    assert(job:wait())
    assert.same({ "running", 0 }, { job:stats().state, metric "failed", job:stats().error })
    assert(job:close())
  end)

  it("is returned by job:wait in a standby too", function()
    local leader, standby = assert(store:job(path)), assert(store:job(path))
    assert.equal("script", select(3, leader:wait()))
    assert.matches(BAD_ROW, (select(2, standby:wait())))
    assert.equal("standby", standby:stats().state)
    put("rows", { bad = false })
    assert(leader:wait() and standby:wait())
    assert(standby:close() and leader:close())
  end)
end)
