-- A first build: what its readers see, and when new records wait.
local Output = require "sediment.job.output"
local core = require "sediment.core"
local fixture = require "view.fixture"
local outside_view = require "outside_view"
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

  it("writes only the view's log, and builds its file before it can be read", function()
    local other, unbuilt = assert(sediment.open(fixture.path, { readonly = true })), 0
    local readers, map
    -- On a slow machine, the clock would end each slice before its commit is worth a sort.
    local monotonic_ms, now = core.monotonic_ms, core.monotonic_ms()
    finally(function() core.monotonic_ms = monotonic_ms end)
    function core.monotonic_ms() return now end
    function Output.transact(...)
      transact(...)
      if core.view_status(store:topic "v") == "ready" then return end
      readers = readers or { assert(store:view "v"), assert(other:view "v") }
      map = map or assert(core.map_open(store:topic "v"))
      for _, reader in ipairs(readers) do
        fixture.raises("has not been built", reader.count, reader)
        fixture.raises("has not been built", reader.stats, reader)
      end
      assert.is_false(assert(store:view "v"):ready())
      local is_outdated = store:topic "v":latest() > 0 and not core.map_is_current(map)
      if is_outdated and map:count() == 0 then unbuilt = unbuilt + 1 end
    end
    local job = assert(store:job(fixture.script({ v = { from = "rows", index = by_parity } }, 1)))
    while not fixture.store:topic "v.memo" or core.view_status(store:topic "v") ~= "ready" do
      assert(job:run(0))
      now = now + 100
    end
    core.monotonic_ms, Output.transact = monotonic_ms, transact
    assert(job:close() and unbuilt > 3, unbuilt)
    assert.same({ ROWS, true }, { map:count(), map:is_ordered() })
    for _, reader in ipairs(readers) do assert.equal(ROWS, reader:count()) end
    assert.equal("shared", readers[2]:stats().origin)
    assert.is_nil(store:kv "v":stats().note or store:kv "v.memo":stats().note)
    map:close()
    assert(other:close())
  end)

  it("asks for the free space, and writes memos, in proportion to its views", function()
    local disk_room, calls = core.disk_room, 0
    finally(function() core.disk_room = disk_room end)
    function core.disk_room(...)
      calls = calls + 1
      return disk_room(...)
    end
    fixture.put("few", { a = 1 })
    local function cost(count)
      local views, group = {}, "g" .. count
      for i = 1, count do views[group .. "-" .. i] = { from = "few", map = tostring } end
      calls = 0
      assert(fixture.drain(fixture.script(views, 1, group)))
      local records = 0
      for name in pairs(views) do records = records + store:topic(name .. ".memo"):latest() end
      return calls, records
    end
    local few_calls, few_records = cost(4)
    local more_calls, more_records = cost(16)
    assert(more_calls <= 5 * few_calls and more_records <= 5 * few_records)
  end)

  it("visits rows with deadlines and large numbers among the others", function()
    local tbl = assert(store:kv "rows")
    for i = 1, ROWS, 7 do assert(tbl:put(("k%04d"):format(i), tostring(i), { ttl = "1h" })) end
    assert(tbl:put("k0500", "12345678901234567890"))
    fixture.build({ v = { from = "rows", sum = function(_, view) view:emit("all", 1) end } }, 1)
    assert.equal(ROWS, fixture.rows("v").all.sum)
    assert.matches(ROWS .. " rows read", fixture.take_log())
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
      if n == ROWS then left = outside_view(fixture.rows, "auth") end
      return n
    end }
    fixture.build(views, 2)
    assert.same({}, left)
  end)
end)
