-- What the command, the metrics and other processes report while a view fails.
local fixture = require "view.fixture"
local scripts = require "scripts"

local SUM = 'v = { from = "rows", sum = function(row, view) view:emit(row.%s, row.n + 0) end }'

describe("the error of a view", function()
  local store, path

  local function metric(name)
    return tonumber(store:metrics():match("\nsediment_job_" .. name .. '{group="g"} (%d+)'))
  end

  -- Returns the first line of its log that matches.
  local function follow(pattern)
    local pipe, pid = scripts.start_sediment(fixture.directory, "run", "views.lua", "--follow",
      "-q", "--store", "store")
    finally(function()
      os.execute("kill " .. pid)
      pipe:read "*a"
      pipe:close()
    end)
    for line in pipe:lines() do
      if line:find(pattern) then return line end
    end
  end

  before_each(function()
    store = fixture.begin()
    fixture.put("rows", { a = { team = "red", n = 1 } })
    path = fixture.write_script(SUM:format "team")
    assert.equal(0, select(3, fixture.sediment("run", "views.lua")))
  end)
  after_each(fixture.cleanup)

  it("is printed by `run --follow`, even if no row has a warning", function()
    fixture.write_script(SUM:format "tema")
    assert.matches("its rebuild has got no result", follow "view v fails")
  end)

  it("names its row in a standby of the command", function()
    fixture.put("rows", { bad = { team = "red" } })
    assert(follow "^sediment run: view v fails")
    local standby = assert(store:job(path))
    assert.matches("^view v fails on row 'bad'", (select(2, standby:wait(60000))))
    assert(standby:stats().state == "standby" and standby:close())
  end)

  it("is in the metrics until any process has ended it", function()
    fixture.put("rows", { bad = { team = "red" } })
    assert.equal(1, select(3, fixture.sediment("run", "views.lua")))
    assert.same({ 1, 1 }, { metric "failed", metric "complete", (metric "running") })
    local job = assert(store:job(path))
    assert.is_nil(job:wait())
    assert.same({ 1, 1 }, { metric "failed", metric "running" })
    assert(job:close())
    assert.same({ 1, 0, 1 }, { metric "failed", metric "running", metric "complete" })
    fixture.put("rows", { bad = false })
    assert.equal(0, select(3, fixture.sediment("run", "views.lua")))
    assert.equal(0, metric "failed")
  end)
end)
