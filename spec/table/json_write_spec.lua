-- The text and the errors of the encoder of format = "json".
local cjson = require "cjson"
local core = require "sediment.core"
local json = require "sediment.table.values.json"

describe("the JSON encoder", function()
  local _, encode = json.new(cjson)
  local _, strict = json.new(cjson, true)

  local function rejects(with, value, problem)
    assert.error_matches(function() with(value) end, problem, 1, true)
  end

  it("escapes each byte as lua-cjson does, and a slash unless it is strict", function()
    for byte = 0, 255 do
      local text = "a" .. string.char(byte)
      assert.equal(cjson.encode { [text] = text }, encode { [text] = text })
    end
    assert.equal('"a/\\\\/"', strict "a/\\/")
    rejects(strict, { "\255" }, "not UTF-8")
  end)

  it("honors encode_escape_forward_slash(false) of OpenResty's lua-cjson", function()
    -- That setting changes every instance of the module.
    local function new()
      local instance = cjson.new()
      local escaping = instance.encode
      function instance.encode(value) return (escaping(value):gsub("\\/", "/")) end
      return instance
    end
    local _, plain = json.new { new = new }
    assert.equal('{"a/b":"c/d"}', plain { ["a/b"] = "c/d" })
  end)

  it("writes values of any size", function()
    for size = 2030, 2060 do
      local value = { ("a"):rep(size), 12.5, ("\1\n"):rep(size), { true } }
      assert.equal(cjson.encode(value), encode(value))
    end
  end)

  it("spells a number as other parts of the library do", function()
    local x = 1
    for exponent = -1074, 20 do
      x = x * 48271 % 2147483647
      for _, n in ipairs { x * 2 ^ exponent, -x / 10 ^ (exponent % 16), 2 ^ exponent } do
        assert.equal(core.number_text(n), encode(n))
      end
    end
  end)

  it("writes all items of an array that was not filled in order", function()
    assert.equal("[1,2]", encode { [2] = 2, [1] = 1 })
    assert.equal("[1,2,3,4]", encode { [4] = 4, [2] = 2, [3] = 3, [1] = 1 })
  end)

  it("writes an object if a number key is no position", function()
    for _, key in ipairs { -1, 0, 0.5, 1.5 } do
      assert.equal(('{"%s":true}'):format(key), encode { [key] = true })
    end
  end)

  it("allows 1000 levels", function()
    local value = {}
    for _ = 2, 1000 do value = { a = value } end
    assert.equal(('{"a":'):rep(999) .. "{}" .. ("}"):rep(999), encode(value))
    rejects(encode, { value }, "excessive nesting (1001)")
  end)

  it("rejects what JSON cannot express", function()
    rejects(encode, { print }, "Cannot serialise function")
    rejects(encode, { 0 / 0 }, "Cannot serialise number")
    rejects(encode, { [true] = 1 }, "table key must be a number or string")
    rejects(encode, { [11] = 1 }, "excessively sparse array")
    assert.equal("[null,1]", encode { [2] = 1 })
    rejects(strict, { [2] = 1 }, "the array has holes")
    rejects(strict, { 1, n = 1 }, "also has the member n,")
  end)

  it("follows the metatables of OpenResty's lua-cjson", function()
    local resty = cjson.new()
    resty.array_mt, resty.empty_array_mt = {}, {}
    local _, with_marks = json.new { new = function() return resty end }
    local proxy = { __len = function() return 2 end, __index = function(_, i) return i * 10 end }
    assert.equal("[[1],[],[10,20]]", with_marks {
      setmetatable({ 1, n = 1 }, resty.array_mt),
      setmetatable({}, resty.empty_array_mt),
      setmetatable({}, proxy),
    })
  end)
end)
