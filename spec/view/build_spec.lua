-- A first build: what its readers see, and when new records wait.
local Output = require "sediment.job.output"
local core = require "sediment.core"
local fixture = require "view.fixture"
local sediment = require "sediment"
local size_limits = require "sediment.job.output.size_limits"

local ROWS = 1600
local TABLE_JOB, transact = size_limits.TABLE_JOB, Output.transact

local store

local function by_parity(n, view) view:emit(n % 2, n) end

describe("a first build", function()
  before_each(function()
    store = fixture.begin()
    local all = {}
    for i = 1, ROWS do all[("k%04d"):format(i)] = i end
    fixture.put("rows", all)
    size_limits.TABLE_JOB = 20000
  end)
  after_each(function()
    size_limits.TABLE_JOB, Output.transact = TABLE_JOB, transact
    fixture.cleanup()
  end)

  it("leaves no work to the view's readers after any commit", function()
    local other, counts = assert(sediment.open(fixture.path, { readonly = true })), {}
    local writable = assert(store:kv "v")
    function Output.transact(...)
      transact(...)
      local reader, count = assert(other:kv "v"), writable.map:count()
      assert(writable.map:is_ordered())
      assert.same({ "shared", store:topic "v":latest() }, { reader:stats().origin, count })
      counts[#counts + 1] = count % ROWS > 0 or nil
      if count < ROWS then fixture.raises("has not been built", reader.count, reader) end
      reader:close()
    end
    fixture.build({ v = { from = "rows", index = by_parity } }, 1)
    assert(#counts > 3 and other:close())
    assert.is_nil(store:kv "v.memo":stats().note)
  end)

  it("keeps the memo's table current once a reader has built it", function()
    local reader, checks = nil, 0
    function Output.transact(...)
      transact(...)
      if reader then checks = checks + assert(core.map_is_current(reader.map) and 1) end
      reader = reader or store:topic "v":latest() > 200 and assert(store:kv "v.memo")
    end
    fixture.build({ v = { from = "rows", index = by_parity } }, 1)
    assert(checks > 3)
  end)

  for _, name in ipairs { "v", "renamed" } do
    it("is resumed in slices as view " .. name .. ", although its memo has no table", function()
      local monotonic_ms, calls, now = core.monotonic_ms, 0, core.monotonic_ms()
      finally(function() core.monotonic_ms = monotonic_ms end)
      local function index(n, view)
        calls = calls + 1
        by_parity(n, view)
      end
      local views = { v = { from = "rows", index = index } }
      local script = { group = "g", schema = 1, format = "json", views = views }
      local job = assert(store:job(script))
      function core.monotonic_ms()
        now = now + (calls > 900 and 10 or 0)
        return now
      end
      while calls <= 900 do assert(job:run(0)) end
      assert(job:close())
      local map = assert(core.map_open(store:topic "v.memo"))
      script.views = { [name] = views.v }
      job = assert(store:job(script))
      assert(job:run(0) and not map:count())
      assert(job:wait(1e9) and job:close())
      map:close()
      assert.equal(ROWS, store:kv(name):count())
      assert(name ~= "v" or calls < ROWS + 300, calls)
    end)
  end

  it("keeps the methods of `view` in its metatable", function()
    local function sum(n, view)
      view.emit = nil
      getmetatable(view).add = view.emit
      view:add("all", n % 2)
    end
    fixture.build({ v = { from = "rows", sum = sum } }, 1)
    assert.equal(ROWS / 2, fixture.rows("v").all.sum)
  end)

  it("has view.id, and lets reduce use get", function()
    local last
    local function collect(n, view)
      last = view
      if n == 7 then view:emit(view.id, n) end
    end
    local function reduce(_, key) return last:get("rows", key) end
    fixture.build({ v = { from = "rows", with = { "rows" }, collect = collect, reduce = reduce } })
    assert.same({ k0007 = 7 }, fixture.rows "v")
  end)

  it("handles the changes of rows that it has passed, and of those that it has not", function()
    local function sum(n, view)
      if n == 800 then fixture.put("rows", { k0001 = false, k0003 = 4, k1599 = false, z = 2 }) end
      view:emit(n % 2, 1)
    end
    fixture.build({ v = { from = "rows", sum = sum } }, 1)
    assert.same({ 802, 797 }, { fixture.rows("v")["0"].sum, fixture.rows("v")["1"].sum })
  end)

  it("is not ready before it has handled the records that have waited", function()
    local function copy(n)
      for i = 1, n == 2 and 3000 or 0 do assert(store:topic "rows":append("a" .. i, "0")) end
      if n == 2 then fixture.put("rows", { k0001 = false }) end
      return n
    end
    local job = assert(store:job(fixture.script({ v = { from = "rows", map = copy } }, 1)))
    function Output.transact(...)
      transact(...)
      assert(not (store:group "g".views.ready and fixture.consumed("v").k0001))
      assert(not (fixture.is_ready "v" and fixture.get("v", "k0001")))
    end
    assert(job:wait() and job:close())
  end)

  it("of a view that is added later lets new records pass", function()
    fixture.put("keys", { a = 1 })
    local views, left = { auth = { from = "keys", map = tostring } }, nil
    fixture.build(views, 1)
    views.v = { from = "rows", map = function(n)
      if n == 1 then fixture.put("keys", { a = false }) end
      if n == ROWS then left = fixture.rows "auth" end
      return n
    end }
    fixture.build(views, 2)
    assert.same({}, left)
  end)
end)
