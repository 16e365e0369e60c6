-- The writable formats, against known bytes and on seeded random ones.
local errors = require "sediment.base.errors"
local format = require "sediment.format"

local function bytes_of(hex) return format.new("key", "hex").encode(hex) end

describe("a writable format", function()
  local START, STOP = "000001a2bb9fc5e0", "000001a2bba44250"
  for _, case in ipairs {
    { "int32", "-2147483648", "80000000" }, { "int32", "258", "00000102" },
    { "int64", "0", "0000000000000000" }, { "int64", "-1", "ffffffffffffffff" },
    { "int64", "-4294967296", "ffffffff00000000" }, { "int64", "1000000", "00000000000f4240" },
    { "int64", "9007199254740993", "0020000000000001" },
    { "int64", "9223372036854775807", "7fffffffffffffff" },
    { "int64", "-9223372036854775808", "8000000000000000" },
    { "double", "0.1", "3fb999999999999a" }, { "double", "-2", "c000000000000000" },
    { "double", "0", "0000000000000000" }, { "double", "-0", "8000000000000000" },
    { "double", "NaN", "7ff8000000000000" }, { "double", "-Infinity", "fff0000000000000" },
    { "double", "4.94065645841247e-324", "0000000000000001" },
    { "base64", "AP8=", "00ff" }, { "base64", "", "" }, { "string", "a", "61" },
    { "window:string", "a@b@1798444140000", "614062" .. START .. "00000000" },
    { "window:int32", "-1@1798444140000#7", "ffffffff" .. START .. "00000007" },
    { "session:string", "a@1798444140000-1798444434000", "61" .. STOP .. START },
  } do
    it(("%s converts '%s'"):format(case[1], case[2]), function()
      local of = format.new("key", case[1])
      assert.equal(case[2], of.text(bytes_of(case[3])))
      assert.equal(bytes_of(case[3]), of.encode(case[2]))
    end)
  end

  it("reads back what it prints", function()
    math.randomseed(49)
    for name, size in pairs { int32 = 4, int64 = 8, double = 8, hex = 5, base64 = 7 } do
      local of = format.new("value", name)
      for _ = 1, 3000 do
        local bytes = ("x"):rep(size):gsub(".", function()
          return string.char(({ 0, 255, math.random(0, 255) })[math.random(3)])
        end)
        local text = of.text(bytes)
        assert(of.encode(text) == bytes, text)
        assert(text:find "^NaN" or of.encode(of.value(bytes)) == bytes, text)
      end
    end
  end)

  it("rejects what it cannot represent", function()
    for name, list in pairs {
      int32 = { "2147483648", "1.5", "", " 1", 0.5, true },
      int64 = { "9223372036854775808", "-9223372036854775809", "1e3", ("9"):rep(40), 2 ^ 53 },
      double = { "1e999", "0x10", "inf" }, hex = { "abc", "zz" }, base64 = { "A" },
      ["window:int32"] = { "a@1", "1", "1@-1" }, ["session:string"] = { "a@1" },
    } do
      for _, given in ipairs(list) do
        assert.matches("the format " .. name, select(2, format.new("key", name).encode(given)))
      end
    end
    for _, name in ipairs { "int32", "int64", "double", "window:string", "session:string" } do
      local text = format.new("key", name).text
      assert.equal("invalid_record", select(3, errors.catch(text, "a plain key of some length")))
    end
  end)

  it("is only for the part that it describes", function()
    assert.matches("expected, got 'debezium'", format.problem("key", "debezium"))
    assert.truthy(format.problem("value", "window:string"))
    assert.truthy(format.problem("key", "window:registry"))
    assert.truthy(format.problem("key", "window:window:string"))
  end)
end)
