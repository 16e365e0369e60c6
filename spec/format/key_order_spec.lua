-- Ranges over numeric keys, whose bytes do not sort as the numbers do.
local support = require "support"

local function listed(iterate)
  local keys = {}
  for key in iterate do keys[#keys + 1] = key end
  return table.concat(keys, " ")
end

-- Each list is in ascending order. Its even items are stored, and all serve as bounds.
local KEYS = {
  int32 = { "-2147483648", "-300", "-10", "-1", "0", "3", "2147483647" },
  int64 = { "-9223372036854775808", "-5", "-1", "0", "1", "300", "9223372036854775807" },
  double = { "-Infinity", "-2.5", "-1", "-0.5", "-0", "0", "Infinity" },
  ["window:int64"] = { "-9@1", "-5@1", "-5@2", "-5@3", "0@1", "0@2", "7@1" },
}

-- The bounds are positions in the list, where 0 stands for none.
local function expected(keys, from, to, after, reverse, limit)
  local found = {}
  for i = reverse and 6 or 2, reverse and 2 or 6, reverse and -2 or 2 do
    local is_after = after == 0 or i ~= after and (i < after) == reverse
    if i >= from and (to == 0 or i < to) and is_after and #found < (limit or 3) then
      found[#found + 1] = keys[i]
    end
  end
  return table.concat(found, " ")
end

local function check_ranges(keys, range, step)
  for n = 0, 1023, step or 1 do
    local from, to, after = n % 8, math.floor(n / 8) % 8, math.floor(n / 64) % 8
    local reverse, limit = n >= 512, n % 3 == 0 and 2 or nil
    local found = listed(range {
      from = keys[from], to = keys[to], after = keys[after], reverse = reverse, limit = limit,
    })
    local wanted = expected(keys, from, to, after, reverse, limit)
    if found ~= wanted then assert.equal(wanted, found, "case " .. n) end
  end
end

describe("a table with numeric keys", function()
  local store

  before_each(function() store = select(2, support.begin()) end)
  after_each(support.cleanup)

  for name, keys in pairs(KEYS) do
    it("is in numeric order: " .. name, function()
      local state = assert(store:kv("t", { key_format = name }))
      for i = 2, 6, 2 do assert(state:put(keys[i], "v")) end
      check_ranges(keys, function(options) return state:range(options) end)
      assert.equal(expected(keys, 0, 0, 0, false), listed(state:range()))
      for i, key in ipairs(keys) do
        assert.equal(keys[i - i % 2], (state:floor(key)))
        assert.equal(keys[i + i % 2], (state:ceiling(key)))
      end
      assert(state:delete(keys[2]))
      assert(store:transaction(function(tx)
        tx:put(state, keys[2], "v")
        check_ranges(keys, function(options) return tx:range(state, options) end, 7)
      end))
    end)
  end

  it("can read and delete every NaN that it lists", function()
    local state = assert(store:kv("t", { key_format = "double" }))
    assert(state:put(0 / 0, "v") and state:put(-1, "v"))
    assert(store:topic("t"):append("\255\248\0\0\0\0\0\0", "signed"))
    assert.equal("NaN:fff8000000000000 -1 NaN", listed(state:range()))
    for key, value in state:range() do assert(state:get(key) == value and state:delete(key)) end
    assert.equal(0, state:count())
    assert.has_error(function() state:get "NaN:0000000000000000" end)
  end)

  it("checks the options of an empty range", function()
    local state = assert(store:kv("t", { key_format = "double" }))
    assert.matches("limit", support.raised(state.range, state, { from = 1, to = -1, limit = "x" }))
    assert.matches("reverse", support.raised(state.range, state, { to = -1, reverse = "x" }))
  end)

  it("rejects a range over the windows of negative doubles", function()
    local state = assert(store:kv("t", { key_format = "window:double" }))
    assert(state:put("1.5@1", "v"))
    assert.equal("1.5@1", listed(state:range { to = "2@0" }))
    assert.matches("negative keys", support.raised(state.range, state, { from = "-1@0" }))
    assert(state:put("-1.5@1", "v"))
    assert.matches("negative keys", support.raised(listed, state:range { to = "2@0" }))
    assert.equal("1.5@1", listed(state:range { from = "0@0" }))
  end)
end)
