-- Decimal and named amounts of `sum`.
local Random = require "lifecycle.random"
local amount_rules = require "sediment.job.view.amounts"
local core = require "sediment.core"
local fixture = require "view.fixture"

local build_failing, put, rows = fixture.build_failing, fixture.put, fixture.rows

local function total() return (fixture.store:kv "v":get "all") end

local function sum_of(decimals, f)
  local function sum(row, view) view:emit("all", f and f(row) or row) end
  return { v = { from = "rows", decimals = decimals, sum = sum } }
end

describe("an amount", function()
  before_each(fixture.begin)
  after_each(fixture.cleanup)

  it("is the same whether the ledger or its rule converts it", function()
    local random, by_rule = Random.new(7), 0
    for _, decimals in ipairs { 0, 1, 2, 5, 6, 12 } do
      local call, rules = {}, {}
      function rules.amount(given)
        by_rule = by_rule + 1
        return amount_rules.to_words(given, decimals)
      end
      local ledger, closures = core.view_ledger(rules, "sum", call, type, core.view_writes(),
        core.view_writes(), 1000, decimals)
      local function facts_of(amount)
        closures.begin "id"
        return pcall(closures.emit, call, "all", amount) and ledger:results()
      end
      for _ = 1, 1000 do
        local digits = random:int(0, 10 ^ random:int(0, 9)) * 10 ^ 6 + random:int(0, 10 ^ 6)
        local unit = 10 ^ random:int(0, 6)
        local number = math.floor(digits / unit) * unit / 10 ^ random:int(6, 7)
        if random:int(0, 1) == 1 then number = -number end
        local is_valid, word = pcall(amount_rules.to_words, number, decimals)
        local facts = facts_of(number)
        assert.equal(is_valid, facts ~= false)
        assert(not facts or facts:find(word:sub(1, -2) .. " ", 1, true) == 1, number)
      end
    end
    assert(by_rule > 1000 and by_rule < 5000, by_rule)
  end)

  it("that is rejected is shown with the digits that it has", function()
    local amounts = { a = 22.989769282, b = 1e13 + 1 / 3 }
    put("rows", { a = "a", b = "b" })
    build_failing("row 'a'", sum_of(2, function(key) return amounts[key] end))
    local failures = fixture.failures "v"
    assert.matches("got 22.989769282$", failures["row/a"])
    assert.matches("got 10000000000000.334$", failures["row/b"])
  end)

  for decimals, cases in pairs {
    [8] = { { 123456789.1, "123456789.1" } },
    [12] = { { 19999.99, "19999.99" } },
    [false] = {
      { "14.00", "14" }, { 19.99 * 100, "1999" }, { "-007", "-7" }, { "1e3", "1000" },
      { "9007199254740991", "9007199254740991" }, { "9007199254740993" }, { "25.000" },
      { 2992855.000000002, "2992855" }, { 90000.00000000007, "90000" },
      { 0.5, "0.5" }, { 1 / 3, "0.333333333333" }, { 19.99 * 3, "59.97" }, { "-2.5e-1", "-0.25" },
      { 1e-12, "0.000000000001" }, { 4e-13, "0" }, { 1e16 },
      { "14,00" }, { "." }, { 0 / 0 }, { math.huge }, { true }, { { 1 } }, { { a = {} } },
    },
    [2] = {
      { "1e-2", "0.01" }, { "-.5", "-0.5" }, { 1000000.1 - 1000000, "0.1" }, { 100, "100" },
      { 0.3 - 0.1 - 0.2, "0" }, { "0.500", "0.5" }, { "-9999999999999.99", "-9999999999999.99" },
      { 1e-7 }, { 1e-30 }, { 5.0000001 }, { "0.0000009" }, { "1.200" }, { 1 / 3 },
      { 1e13, "10000000000000" }, { 2 ^ 53 },
    },
    [3] = { { "25.000", "25" } },
  } do
    it("is exact or fails its row, with decimals = " .. tostring(decimals), function()
      for i in ipairs(cases) do put("rows", { [i] = i }) end
      local function sum(i, view) view:emit(i, cases[i][1]) end
      local view = { from = "rows", decimals = decimals or nil, on_error = "skip", sum = sum }
      fixture.build { v = view }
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
    build_failing("group 'all': .*more than 100 names", sum_of(1), 1)
    put("rows", { d = 1 })
    build_failing("group 'all': .*with and without names", sum_of(1), 1)
    put("rows", { d = false })
    assert.equal(0, fixture.build(sum_of(1), 1).failing_rows)
    assert.equal('{"x":{"count":2,"sum":3.5},"y":{"count":1,"sum":-1}}', total())
    put("rows", { a = false, b = false })
    fixture.build(sum_of(1), 1)
    assert.is_nil(total() or fixture.store:kv "v.memo":range { prefix = "q" }())
  end)

  it("that is an object by mistake fails the total", function()
    put("rows", { a = 2, b = 4, c = { value = 1 } })
    build_failing("with and without names", sum_of())
    fixture.raises("group 'all'", total)
  end)

  for sum, amounts in pairs {
    ["17.5"] = { 5, 12.5 }, ["0.3"] = { 0.1, 0.2 }, ["-0.15"] = { "0.1", "-2.5e-1" },
    ["3703763.64"] = { 19.99 * 3, 1234567.89 * 3 }, ["123456789012"] = { 123456789012.34, -0.34 },
    ["0.000000000002"] = { 1e-12, 4e-13, "0.0000000000005" }, ["0"] = { -0.75, 0.5, 0.25 },
    ["9007199254740990.000000000001"] = { 2 ^ 53 - 2, 1e-12 },
    ["-9007199254740989.999999999999"] = { 2 - 2 ^ 53, 1e-12 },
  } do
    it("needs no setting for the exact sum " .. sum, function()
      for i in ipairs(amounts) do put("rows", { [i] = i }) end
      fixture.build(sum_of(nil, function(i) return amounts[i] end))
      assert.equal(('{"count":%d,"sum":%s}'):format(#amounts, sum), total())
    end)
  end

  it("is taken back exactly, and leaves no error in a long sum", function()
    local cents = { third = 1 / 3 }
    for i = 1, 1000 do cents["k" .. i] = 0.01 end
    put("rows", cents)
    fixture.build(sum_of(), 1)
    assert.equal('{"count":1001,"sum":10.333333333333}', total())
    put("rows", { third = false })
    fixture.build(sum_of(), 1)
    assert.equal('{"count":1000,"sum":10}', total())
  end)

  it("has one representation, so an edit of decimals writes nothing", function()
    put("rows", { a = -1.25, b = 0.0001, c = 3 })
    fixture.build(sum_of(4), 1)
    local log_end = fixture.store:topic "v":latest()
    fixture.build(sum_of(), 2)
    build_failing("row 'b'.*at most 2 decimals", sum_of(2), 3)
    fixture.raises("row 'b'", total)
    fixture.build(sum_of(6), 4)
    assert.same({ 1.7501, log_end }, { rows("v").all.sum, (fixture.store:topic "v":latest()) })
  end)
end)
