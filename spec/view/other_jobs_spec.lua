-- A view that reads the view of another running job, and one of that job's inputs.
local fixture = require "view.fixture"
local scripts = require "scripts"

local put = fixture.put

local TOTALS = 'totals = { from = "orders", sum = function(o, view) view:emit(o.shop, o.paid) end }'
local SHARES = { shares = { from = "orders", with = { "totals" }, sum = function(order, view)
  view:emit(order.shop, order.part / view:get("totals", order.shop).sum)
end } }

describe("a view of another job's view", function()
  local pipe, pid, job

  local function signal(name) os.execute(("kill -%s %d"):format(name, pid)) end

  before_each(function()
    local store = fixture.begin()
    put("orders", { o1 = { shop = "a", paid = 2, part = 1 } })
    local path = fixture.write_script(TOTALS)
    pipe, pid = scripts.start_sediment(fixture.directory, "run", path, "-qf", "--store", "store")
    local totals = assert(store:view "totals")
    for _ = 1, 6000 do
      if totals:ready() then break end
      require("sediment.core").sleep_ms(10)
    end
    job = assert(store:job(fixture.script(SHARES, 1, "second")))
    assert(job:wait(60000))
  end)

  after_each(function()
    job:close()
    signal "KILL"
    pipe:close()
    fixture.cleanup()
  end)

  it("does not raise while that job lags", function()
    signal "STOP"
    put("orders", { o2 = { shop = "b", paid = 4, part = 1 } })
    assert(job:run(500))
    assert.equal(0.5, fixture.get("shares", "a").sum)
    signal "CONT"
    assert(job:wait(60000))
    assert.equal(0.25, fixture.get("shares", "b").sum)
  end)

  it("raises for a bad row once that job has caught up", function()
    put("orders", { o2 = { shop = "b", paid = 4 } })
    local _, message = job:wait(60000)
    assert.matches("view shares fails on row 'o2'", message)
  end)
end)

describe("a job whose new input is a view that another job is about to create", function()
  after_each(fixture.cleanup)

  it("keeps its other views readable", function()
    local store = fixture.begin()
    put("orders", { o1 = { paid = 2 } })
    local views = { kinds = { from = "orders", map = type } }
    fixture.build(views, 1)
    local first = assert(store:job(fixture.script({ added = views.kinds }, 1, "first")))
    views.reader = { from = "added", map = type }
    local second = assert(store:job(fixture.script(views, 2)))
    assert(second:run(0))
    assert.equal("table", fixture.get("kinds", "o1"))
    assert(first:wait(60000) and second:wait(60000))
    assert(first:close() and second:close())
  end)
end)
