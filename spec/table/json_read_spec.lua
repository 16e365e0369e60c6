-- The reader of format = "json" is compared with lua-cjson, on standard numbers.
local cjson = require "cjson"
local json = require "sediment.format.json"

local SCALARS = {
  "0", "-0", "-0.0", "7", "1.5", "1.50", "2.0", "1E2", "1e-05", "0.00001", "1e400", "-1e-400",
  "0.30000000000000004", "0.10000000000000001", "100000000000001", "9007199254740991",
  "9007199254740991.5", "null", "true", "false", '""', '"9007199254740993"', '"\\u00e9\\n\255"',
  '"\\ud83d\\ude00"', "nul", '"\\ud800"', '"\t"', '"\\x"',
  "Infinity", "1.5.5", "1e",
}

describe("the reader of JSON values", function()
  local state = 1
  local function random(n)
    state = state * 16807 % 2147483647
    return state % n + 1
  end

  local function generate(depth)
    local kind = random(depth > 2 and 1 or 3)
    if kind == 1 then return SCALARS[random(#SCALARS)] end
    local parts = {}
    for i = 1, random(4) - 1 do
      parts[i] = (kind == 2 and '"k' .. random(4) .. '" : ' or "") .. generate(depth + 1)
    end
    return (kind == 2 and "{ %s}" or "[%s ]"):format(table.concat(parts, ", "))
  end

  -- lua-cjson returns every number as a float.
  local function as_floats(value)
    if type(value) == "number" then return value + 0.0 end
    if type(value) ~= "table" then return value end
    local copy = {}
    for key, item in pairs(value) do copy[key] = as_floats(item) end
    return copy
  end

  local decode, encode = json.new()

  it("agrees with lua-cjson", function()
    local accepted = 0
    for _ = 1, 3000 do
      local text = generate(0)
      local is_valid, expected = pcall(cjson.decode, text)
      local ok, value = pcall(decode, text)
      if is_valid then
        assert.same({ true, as_floats(expected) }, { ok, as_floats(value) }, text)
        accepted = accepted + 1
      elseif not text:find '"k' then -- An invalid number is ignored if its name is repeated.
        assert.is_false(ok, text)
      end
    end
    assert.is_true(accepted > 1000)
  end)

  it("keeps only the last member of a name, with its digits", function()
    local NUMBERS = { "1.0", "1", "18446744073709551615", '"18446744073709551615"', "-0" }
    for _, first in ipairs(NUMBERS) do
      for _, last in ipairs(NUMBERS) do
        local value = decode(('{"k":%s,"k":%s}'):format(first, last))
        assert.equal('{"k":' .. last .. "}", encode(value))
      end
    end
  end)

  it("rejects numbers that are not standard", function()
    for _, token in ipairs { "0x10", "01", "1.", "+1", "-.5", "-inf", "1.e5", "-" } do
      assert.error_matches(function() decode("[" .. token .. "]") end, "invalid number")
    end
  end)

  it("has a limit on nesting, and says where a text is invalid", function()
    local deep = ("["):rep(1000) .. ("]"):rep(1000)
    assert.equal(deep, encode(decode(deep)))
    assert.error_matches(function() decode("[" .. deep .. "]") end, "1000 levels of nesting")
    assert.same({ { 1 }, false }, { decode "[1]\0", decode "NaN" == decode "nan" })
    assert.error_matches(function() decode "1\0002\0" end, "UTF%-8")
    assert.error_matches(function() decode '{"a":1 "b"}' end, "comma.* at character 8")
  end)
end)
