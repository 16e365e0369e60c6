-- A view's function that reads a table through the program's handle, and not with view:get.
local support = require "support"

local REJECTED = "table 'customers'.*`with`.*view:get"

describe("a view whose function reads the program's table", function()
  local store

  before_each(function()
    store = support.open()
    assert(store:kv("orders"):put("o1", "c1"))
    assert(store:kv("customers"):put("c1", "{}"))
  end)
  after_each(function()
    rawset(_G, "outside_customers", nil)
    support.cleanup()
  end)

  -- Returns the error with which the view is read afterwards.
  local function failure_of(view)
    view.from = "orders"
    local job = assert(store:job { group = "g", views = { v = view } })
    job:wait()
    job:close()
    local results = assert(store:view "v")
    local ok, message = pcall(results.count, results)
    assert.is_false(ok)
    return tostring(message)
  end

  local OPENERS = {
    kv = function() return store:kv "customers" end,
    ["kv with JSON"] = function() return store:kv("customers", { format = "json" }) end,
    ["table in memory"] = function() return store:table "customers" end,
    ["shared table"] = function() return store:table("customers", { shared = true }) end,
  }
  local READS = {
    get = function(tbl, key) return tbl:get(key) end,
    entry = function(tbl, key) return (tbl:entry(key)) end,
    count = function(tbl) return tbl:count() end,
    pairs = function(tbl) return (tbl:pairs()()) end,
  }

  for kind, open in pairs(OPENERS) do
    for method, read in pairs(READS) do
      it(("fails, for %s of a %s"):format(method, kind), function()
        local app = { customers = assert(open()) }
        local expected = read(app.customers, "c1")
        local message = failure_of { map = function(id) return read(app.customers, id) end }
        assert.matches(REJECTED, message)
        assert.same(expected, read(app.customers, "c1"))
      end)
    end
  end

  it("fails if the table is a global", function()
    rawset(_G, "outside_customers", assert(store:kv "customers"))
    local function map(id) return rawget(_G, "outside_customers"):get(id) end
    assert.matches(REJECTED, failure_of { map = map })
  end)

  it("fails if reduce opens the table", function()
    assert.matches(REJECTED, failure_of {
      collect = function(id, view) view:emit("all", id) end,
      reduce = function(ids) return store:kv("customers"):get(ids[1]) end,
    })
  end)

  it("leaves the reads of another coroutine alone", function()
    local customers = assert(store:kv "customers")
    local request = coroutine.wrap(function() return customers:get "c1" end)
    local job = assert(store:job { group = "g", views = {
      v = { from = "orders", map = function() return request() end },
    } })
    assert(job:wait() and job:close())
    assert.equal("{}", (store:view("v"):get "o1"))
  end)

  it("works if that is a plain Lua table", function()
    local rates = { c1 = 2 }
    local job = assert(store:job { group = "g", views = {
      v = { from = "orders", map = function(id) return rates[id] end },
    } })
    assert(job:wait() and job:close())
    assert.equal(2, (store:view("v"):get "o1"))
  end)
end)
