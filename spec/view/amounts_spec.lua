-- Decimal and named amounts of `sum`.
local Output = require "sediment.job.output"
local fixture = require "view.fixture"
local memo = require "sediment.job.view.memo"
local size_limits = require "sediment.job.output.size_limits"

local put, rows = fixture.put, fixture.rows
local TABLE_JOB, transact = size_limits.TABLE_JOB, Output.transact

local function total() return (fixture.store:kv "v":get "all") end

local function sum_of(decimals, f)
  local function sum(row, view) view:emit("all", f and f(row) or row) end
  return { v = { from = "rows", decimals = decimals, sum = sum } }
end

describe("an amount", function()
  before_each(fixture.begin)
  after_each(function()
    size_limits.TABLE_JOB, Output.transact = TABLE_JOB, transact
    fixture.cleanup()
  end)

  it("that is rejected is shown with the digits that it has", function()
    local amounts = { a = 22.989769282, b = 1e13 + 1 / 3 }
    put("rows", { a = "a", b = "b" })
    fixture.build(sum_of(2, function(key) return amounts[key] end))
    local failures = fixture.failures "v"
    assert.matches("got 22.989769282$", failures["row/a"])
    assert.matches("got 10000000000000.334$", failures["row/b"])
  end)

  for decimals, cases in pairs {
    [false] = {
      { "14.00", "14" }, { 19.99 * 100, "1999" }, { "-007", "-7" }, { "1e3", "1000" },
      { "9007199254740991", "9007199254740991" }, { "9007199254740993" }, { "25.000" }, { 0.5 },
      { "14,00" }, { "." }, { 0 / 0 }, { math.huge }, { true }, { { 1 } }, { { a = {} } },
    },
    [2] = {
      { "1e-2", "0.01" }, { "-.5", "-0.5" }, { 1000000.1 - 1000000, "0.1" }, { 100, "100" },
      { 0.3 - 0.1 - 0.2, "0" }, { "0.500", "0.5" }, { "-9999999999999.99", "-9999999999999.99" },
      { 1e-7 }, { 1e-30 }, { 5.0000001 }, { "0.0000009" }, { "1.200" }, { 1 / 3 }, { 1e13 },
    },
    [3] = { { "25.000", "25" } },
  } do
    it("is exact or fails its row, with decimals = " .. tostring(decimals), function()
      for i in ipairs(cases) do put("rows", { [i] = i }) end
      local function sum(i, view) view:emit(i, cases[i][1]) end
      fixture.build { v = { from = "rows", decimals = decimals or nil, sum = sum } }
      for i, case in ipairs(cases) do
        assert.equal(case[2] and '{"count":1,"sum":' .. case[2] .. "}", fixture.store:kv "v":get(i))
        assert.equal(not case[2], fixture.failures("v")["row/" .. i] ~= nil)
      end
    end)
  end

  it("can have up to 100 names in a group, and none without a name beside them", function()
    local many = {}
    for i = 1, 99 do many["n" .. i] = i end
    put("rows", { a = { x = 1.5, y = "" }, b = { x = 2, y = -1 }, c = "", d = many })
    fixture.build(sum_of(1), 1)
    assert.matches("more than 100 names", fixture.failures("v")["group/all"])
    put("rows", { d = 1 })
    fixture.build(sum_of(1), 1)
    assert.matches("with and without names", fixture.failures("v")["group/all"])
    put("rows", { d = false })
    assert.equal(0, fixture.build(sum_of(1), 1).failing_rows)
    assert.equal('{"x":{"count":2,"sum":3.5},"y":{"count":1,"sum":-1}}', total())
    put("rows", { a = false, b = false })
    fixture.build(sum_of(1), 1)
    assert.is_nil(total() or fixture.store:kv "v.memo":range { prefix = "q" }())
  end)

  for _, decimals in ipairs { 0, 2 } do
    it("that is an object by mistake leaves the total, with decimals = " .. decimals, function()
      put("rows", { a = 2, b = 4, c = { value = 1 } })
      assert.equal(1, fixture.build(sum_of(decimals > 0 and decimals or nil)).failing_rows)
      assert.equal('{"count":2,"sum":6}', total())
    end)
  end

  it("that is rejected does not mark the memo", function()
    for i = 1, 20 do put("rows", { [i] = { ["n" .. i] = 5, currency = "EUR" } }) end
    assert.equal(20, fixture.build(sum_of()).failing_rows)
    assert.is_nil((fixture.store:kv "v.memo":get(memo.MARKED)))
  end)

  it("is never added in another unit while edits meet a writer", function()
    local input, seen, count = fixture.store:kv "rows", {}, 100
    for i = 1, count do assert(input:put(i, "1.25")) end
    local in_cents = sum_of(nil, function(n) return n * 100 end)
    fixture.build(in_cents, 0)
    size_limits.TABLE_JOB = 1000
    function Output.transact(...)
      transact(...)
      seen[("%g"):format(rows("v").all.sum / rows("v").all.count)] = true
      count = count + 1
      assert(input:put(count, "1.25"))
    end
    for i, views in ipairs { sum_of(2), sum_of(4), sum_of(3), in_cents } do
      fixture.build(views, i)
    end
    assert.same({ ["125"] = true, ["1.25"] = true }, seen)
  end)

  it("stays right in a failed edit of decimals", function()
    put("rows", { a = -1.25, b = 0.0001, c = 3 })
    fixture.build(sum_of(4), 1)
    for sum, change in pairs { [-1.2499] = { c = false }, [0.7501] = { c = 2 } } do
      put("rows", change)
      assert.equal("script", select(3, fixture.drain(fixture.script(sum_of(2), 2))))
      assert.equal(sum, rows("v").all.sum)
    end
  end)
end)
