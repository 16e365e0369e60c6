-- The key format tuple.
local Random = require "lifecycle.random"
local less = require("sediment.table.shared.sorted_keys").less
local scripts = require "scripts"
local support = require "support"
local tuple = require "sediment.format.tuple"

local ASCENDING = {
  "[]", '[""]', '["",0]', '["\\u0000"]', '["\\u0000\\u0000"]', '["\\u0001"]',
  "[-9223372036854775808]", "[-10]", "[-9.5]", "[-9]", "[-0.5]", "[0]", '[0,""]', "[0,-1]", "[0,2]",
  "[0,10]", '[0,"1"]', "[0.5]", "[1]", "[9007199254740992]", "[9007199254740993]",
  "[18446744073709551615]", '["\\u0002"]', '["\\""]', '["10"]', '["9"]', '["\\\\"]', '["a"]',
  '["a","z"]', '["a\\u0000"]', '["ab"]', '["é"]',
}

local function listed(iterate)
  local keys = {}
  for key in iterate do keys[#keys + 1] = key end
  return table.concat(keys, " ")
end

describe("the bytes of a tuple", function()
  it("sort as its parts do, and give its text back", function()
    for i, text in ipairs(ASCENDING) do
      assert.equal(text, tuple.text(tuple.bytes(text)))
      assert(i == 1 or less(tuple.bytes(ASCENDING[i - 1]), tuple.bytes(text)), text)
    end
  end)

  it("sort numbers of any magnitude, and keep all their digits", function()
    local random, numbers = Random.new(1), { 1e300, -1e300, 1e-300, 5e-324, 2 ^ 53, 2 ^ 53 - 1 }
    for _ = 1, 1000 do
      numbers[#numbers + 1] = random:int(-999, 999)
      numbers[#numbers + 1] = random:int(-1e9, 1e9) / 7e9 * 10 ^ random:int(-20, 20)
    end
    table.sort(numbers)
    for i = 2, #numbers do
      local a, b = tuple.bytes { numbers[i - 1] }, tuple.bytes { numbers[i] }
      assert(tuple.bytes(tuple.text(b)) == b and tonumber(tuple.parts(b)[1]) + 0.0 == numbers[i])
      assert(numbers[i - 1] == numbers[i] and a == b or less(a, b), numbers[i])
    end
  end)

  it("are the same on every Lua", function()
    assert.equal("a\1\1\1\2\0\1p50112\0\1n49974~\0\1o\0", tuple.bytes { "a\0\1", 12, -2.5, 0 })
    assert.equal(tuple.bytes { 3, 0 }, tuple.bytes { 6 / 2, -0.0 })
    assert.equal(tuple.bytes { 2 ^ 53 }, tuple.bytes { "9007199254740992" })
    assert.same({ "a\0", 1.5, "7" }, tuple.parts(tuple.bytes { "a\0", 1.5, "7" }))
  end)

  -- 1 + 2^-17 is 1.00000762939453125. Lua 5.4 rounds that tie to even, and Debian's LuaJIT up.
  it("have the digits that this Lua prints for a fraction, so stored keys are found", function()
    for i = 1, 1023 do
      local n = 1 + i * 2 ^ -17
      local digits = ("%.16e"):format(n):match "^1%.(%d-)0*e"
      assert.equal("\1p5001" .. digits .. "\0", tuple.bytes { n })
    end
    for _, stored in ipairs { "\1p50010000076293945312\0", "\1p50010000076293945313\0" } do
      assert.same({ 1 + 2 ^ -17 }, tuple.parts(stored))
    end
  end)

  it("count digits as an integer only from 2^53 up to 399 bytes", function()
    for _, text in ipairs { "9007199254740991", "09007199254740992", ("1"):rep(400), "-" } do
      assert.equal(text .. "\0", tuple.bytes { text })
    end
    assert.equal("\1p898" .. ("1"):rep(399) .. "\0", tuple.bytes { ("1"):rep(399) })
    assert.equal(tuple.bytes { -2 ^ 70 }, tuple.bytes { "-1180591620717411303424" })
  end)

  it("can be long", function()
    for _, size in ipairs { 340, 911, 912, 1423, 1424, 20000 } do
      local parts = { ("\0"):rep(size), ("7"):rep(size + 60), -1e308 }
      local bytes = tuple.bytes(parts)
      assert.equal(("\1\1"):rep(size) .. "\0" .. parts[2] .. "\0" .. tuple.part(-1e308), bytes)
      assert.equal(bytes, tuple.bytes(tuple.text(bytes)))
    end
  end)

  it("are read as strings where another producer has written no number", function()
    assert.equal('["\\u0001p500","\\u0001x","\\u0001"]', tuple.text "\1p500\0\1x\0\1\0")
    assert.is_nil(tuple.text "a")
  end)
end)

describe("a table with key_format = tuple", function()
  local path, store, tbl

  before_each(function()
    path, store = support.begin()
    tbl = assert(store:kv("t", { key_format = "tuple" }))
    for _, key in ipairs { { "red", 10 }, { "red", 9 }, { "red", -1, "x" }, { "redder", 1 } } do
      assert(tbl:put(key, "v"))
    end
  end)
  after_each(support.cleanup)

  it("takes a key as a list or as its JSON, and returns the JSON", function()
    assert(tbl:put(' [ "red", 9.0 ]', "w"))
    assert.same({ "w", "v" }, { tbl:get { "red", 9 }, (tbl:get '["red",10]') })
    assert.matches("tonumber", support.raised(tbl.get, tbl, { "red", "9" }))
    assert(tbl:delete { "red", 10 })
    assert.equal('["red",-1,"x"] ["red",9] ["redder",1]', listed(tbl:range()))
    assert.equal('["red",9]', (tbl:ceiling { "red", 0 }))
  end)

  it("selects whole parts with a prefix", function()
    assert.equal('["red",10] ["red",9] ["red",-1,"x"]',
      listed(tbl:range { prefix = { "red" }, reverse = true }))
    assert.equal('["red",10]', listed(tbl:range { prefix = '["red"]', after = { "red", 9 } }))
    assert.equal('["red",9]', listed(tbl:range { from = { "red", 0 }, to = { "red", 10 } }))
    assert.equal("", listed(tbl:range { prefix = { "red", 1 } }))
    assert.equal('["redder",1]', listed(tbl:pairs { prefix = { "redder" } }))
  end)

  it("rejects what is no list of strings and finite numbers", function()
    local BAD = {
      "red", 7, '{"a":1}', '["a"', '["a",null]', "[[1]]", { true }, { {} }, { 0 / 0 },
      { math.huge }, { "a", nil, "b" }, { "a", name = "b" },
    }
    for _, key in ipairs(BAD) do
      assert.matches("a list of strings and numbers", support.raised(tbl.put, tbl, key, "v"))
    end
    assert.equal(4, tbl:count())
    assert.has_error(function() store:kv("u", { format = "tuple" }) end)
  end)

  it("takes lists in a transaction", function()
    assert(store:transaction(function(tx)
      tx:put(tbl, { "blue", 1 }, tx:get(tbl, { "red", 9 }) .. "2")
      tx:delete(tbl, { "red", 9 })
    end))
    assert.same({ "v2" }, { tbl:get { "blue", 1 }, (tbl:get { "red", 9 }) })
  end)

  it("can be watched by a prefix", function()
    local watcher = tbl:watch { prefix = { "red" } }
    assert(tbl:put({ "redder", 2 }, "v") and tbl:put({ "red", 2 }, "v") and tbl:delete { "red", 9 })
    assert.equal('["red",2] ["red",9]', listed(function() return watcher:poll(0) end))
  end)

  it("is read and written by the commands", function()
    local function sediment(command, ...)
      return scripts.sediment("/", command, "--store", path, "--key-format", "tuple", "t", ...)
    end
    support.succeeded(sediment("put", '["red",9.5]', "w"))
    support.succeeded(sediment("delete", '["red",10]'))
    support.succeeded(sediment("erase", '["red",-1,"x"]'))
    assert.equal("w\n", (sediment("get", '["red", 9.5]')))
    assert.equal('["red",9]\tv\n["red",9.5]\tw\n["redder",1]\tv\n', (sediment "dump"))
    for _, prefix in ipairs { '["red"]', '["red",' } do
      assert.equal('["red",9]\tv\n["red",9.5]\tw\n', (sediment("dump", "--prefix", prefix)))
    end
    assert.matches("a list of strings and numbers", (select(2, sediment("get", "red"))))
  end)
end)
