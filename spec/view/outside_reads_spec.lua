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

  local INDIRECT_READS = {
    ["under pcall"] = function(tbl, key) return (pcall(tbl.get, tbl, key)) end,
    ["in a coroutine"] = function(tbl, key) return coroutine.wrap(tbl.get)(tbl, key) end,
    ["in a transaction"] = function(tbl, key)
      return store:transaction(function(tx) return tx:get(tbl, key) end)
    end,
    ["in a transaction's range"] = function(tbl)
      return store:transaction(function(tx) return (tx:range(tbl)()) end)
    end,
  }

  for how, read in pairs(INDIRECT_READS) do
    it("fails " .. how, function()
      local customers = assert(store:kv "customers")
      assert(read(customers, "c1"))
      local function map(id) return read(customers, id) end
      assert.matches(REJECTED, failure_of { map = map })
      assert(store:delete_topic "v" and store:delete_topic "v.memo" and store:delete_group "g")
      assert.matches(REJECTED, failure_of {
        collect = function(id, view) view:emit("all", id) end,
        reduce = function(ids) return map(ids[1]) end,
      })
    end)
  end

  it("fails after a yield, during which the program and other jobs go on", function()
    local customers = assert(store:kv "customers")
    local resume = coroutine.wrap(failure_of)
    resume { map = function(id)
      coroutine.yield()
      return customers:get(id)
    end }
    assert.equal("{}", customers:get "c1")
    local other = assert(store:job { group = "other", views = {
      copy = { from = "orders", map = tostring },
    } })
    assert(other:wait() and other:close())
    assert.matches(REJECTED, resume())
  end)

  it("makes reads fail if that is an edit, until the script is corrected", function()
    local customers = assert(store:kv "customers")
    local function build()
      local views = { v = { from = "orders", map = tostring } }
      local job = assert(store:job { group = "g", views = views })
      assert(job:wait() and job:close())
      assert.equal("c1", (store:view("v"):get "o1"))
    end
    build()
    assert.matches(REJECTED, failure_of { map = function(id) return customers:get(id) end })
    build()
  end)

  it("works if that is a persistent dict", function()
    local rates = assert(require("resty.sediment.dict").new(store, "rates"))
    assert(rates:set("c1", 2))
    local job = assert(store:job { group = "g", views = {
      v = { from = "orders", map = function(id) return rates:get(id) + rates:get_stale(id) end },
    } })
    assert(job:wait() and job:close())
    assert.equal(4, (store:view("v"):get "o1"))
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
