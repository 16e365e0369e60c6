-- The text and the errors of the encoder of format = "json".
local cjson = require "cjson"
local core = require "sediment.core"
local json = require "sediment.format.json"

describe("the JSON encoder", function()
  local _, encode = json.new()

  local function rejects(value, problem)
    assert.error_matches(function() encode(value) end, problem, 1, true)
  end

  it("escapes each byte as lua-cjson does, except for a slash", function()
    for byte = 0, 127 do
      local text = "a" .. string.char(byte)
      assert.equal(cjson.encode { [text] = text }:gsub("\\/", "/"), encode { [text] = text })
    end
    assert.equal('"a/\\\\/"', encode "a/\\/")
    rejects({ "\255" }, "not UTF-8")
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
    rejects({ value }, "at most 1000 levels of nesting")
    value[1], value.a = value, nil
    rejects(value, "contains itself")
  end)

  it("rejects what JSON cannot express", function()
    rejects({ print }, "Cannot serialise function")
    rejects({ 0 / 0 }, "Cannot serialise number")
    rejects({ [true] = 1 }, "table key must be a number or string")
    rejects({ [11] = 1 }, "the array has holes")
    rejects({ [2] = 1 }, "the array has holes")
    for last = 3, 20 do rejects({ [last] = 1, [1] = 1 }, "the array has holes") end
    rejects(setmetatable({}, { __len = function() return 2 end }), "has __len")
    rejects({ 1, n = 1 }, "also has the member n,")
  end)

  for _, name in ipairs { "cjson", "cjson.safe" } do
    it("accepts the empty arrays of OpenResty's " .. name, function()
      local before = package.loaded[name]
      finally(function() package.loaded[name] = before end)
      local light_userdata = debug.upvalueid(rejects, 1)
      local resty = { array_mt = {}, empty_array_mt = {}, empty_array = light_userdata }
      package.loaded[name] = resty
      assert.equal("[[],[],[],{}]", encode {
        setmetatable({}, resty.array_mt), setmetatable({}, resty.empty_array_mt), resty.empty_array,
        setmetatable({}, {}),
      })
    end)
  end
end)
