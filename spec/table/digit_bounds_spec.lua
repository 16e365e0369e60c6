-- A bound that is a string of digits, in a table whose long digits sort as numbers.
local support = require "support"

local SHORT, LONG, LONGER = "894400000037", "8944000000000000011", "89440000000000000299"

describe("a string of digits as a bound of a tuple", function()
  local store, tbl

  local function fill(...)
    for _, key in ipairs { ... } do assert(tbl:put(key, "v")) end
  end

  local function count(options)
    local n = 0
    for _ in tbl:range(options) do n = n + 1 end
    return n
  end

  local function assert_raises(f, ...)
    local ok, message = pcall(f, ...)
    assert.is_false(ok)
    assert.matches('the bound "%d+" is a string of digits, but \'t\' has the key', message)
  end

  before_each(function()
    store = support.open()
    tbl = assert(store:kv("t", { key_format = "tuple" }))
  end)
  after_each(support.cleanup)

  it("raises only while that part of some key is a long integer", function()
    local starts_with = { from = { "8944" }, to = { "8945" } }
    fill({ SHORT }, { 8944 }, { "a", LONG })
    assert.equal(1, count(starts_with))
    assert(store:topic "t":append(require("sediment.format.tuple").bytes { LONG }, "v"))
    assert_raises(tbl.range, tbl, starts_with)
    assert(tbl:delete { LONG })
    assert.equal(1, count(starts_with))
  end)

  it("raises in every call that takes a bound", function()
    fill({ SHORT }, { LONG }, { "a", LONG })
    assert_raises(count, { from = '["8944"]' })
    assert_raises(count, { to = { "8945" }, reverse = true })
    assert_raises(count, { from = { "a", "8944" }, to = { "a", "8945" } })
    assert_raises(count, { prefix = { "a" }, from = { "a", "8944" } })
    assert_raises(tbl.ceiling, tbl, { "8944" })
    assert_raises(tbl.floor, tbl, { "8945" })
    assert_raises(store.transaction, store, function(tx) tx:range(tbl, { from = { "8944" } }) end)
  end)

  it("raises for a long start only if longer digits begin with it", function()
    fill({ LONG }, { LONGER })
    assert_raises(count, { from = { LONG:sub(1, 17) }, to = { "89440000000000001" } })
    assert_raises(count, { from = { LONGER:sub(1, 18) } })
    assert.equal(2, count { from = { LONG } })
    assert.equal(1, count { from = { "8933000000000000045" }, to = { LONGER } })
  end)

  it("is exact as a part that both bounds share, as a prefix, and after a page", function()
    fill({ SHORT, 1 }, { SHORT, 2 }, { LONG, 1 })
    assert.equal(1, count { from = { SHORT, 2 }, to = { SHORT, 9 } })
    assert.equal(1, count { prefix = { SHORT }, to = { SHORT, 2 } })
    assert.equal(1, count { after = { SHORT, 1 } })
    assert.equal(('["%s",2]'):format(SHORT), (tbl:floor { SHORT, 5 }))
    assert.equal(3, count { from = { 2 ^ 53 } })
  end)
end)
