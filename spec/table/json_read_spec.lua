-- The one-pass reader of format = "json" must agree with the general path through lua-cjson.
local cjson = require "cjson"
local core = require "sediment.core"
local json = require "sediment.table.values.json"

local SCALARS = {
  "0", "-0", "-0.0", "7", "1.5", "1.50", "2.0", "1E2", "1e-05", "0.00001", "1e400", "-1e-400",
  "0.30000000000000004", "0.10000000000000001", "100000000000001", "9007199254740991",
  "9007199254740992", "9007199254740993", "-9223372036854775808", "18446744073709551616",
  "9007199254740991.5", "null", "true", "false", '""', '"9007199254740993"', '"\\u00e9\\n\255"',
  '"\\ud83d\\ude00"', "0x10", "01", "1.", "nul", '"\\ud800"', '"\t"',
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

  --- The value, and the sorted bytes of its encoding, since the order of members is arbitrary.
  local function outcome(text, decode, encode)
    local ok, value = pcall(decode, text)
    if not ok then return { error = value } end
    local is_encoded, encoded = pcall(encode, value)
    local bytes = is_encoded and { encoded:byte(1, -1) } or {}
    table.sort(bytes)
    return { value = value, bytes = table.concat(bytes, " ") }
  end

  for _, is_strict in ipairs { false, true } do
    it("agrees with lua-cjson" .. (is_strict and " in strict mode" or ""), function()
      local read = core.json_read
      core.json_read = function() end
      local general, encode = json.new(cjson, is_strict)
      core.json_read = read
      local fast, accepted = json.new(cjson, is_strict), 0
      for _ = 1, 1500 do
        local text = generate(0)
        local expected, got = outcome(text, general, encode), outcome(text, fast, encode)
        assert.equal(expected.error == nil, got.error == nil, text)
        if not got.error then assert.same(expected, got, text) end
        if read(text, false, nil, {}, {}) ~= nil then accepted = accepted + 1 end
      end
      assert.is_true(accepted > 500)
    end)
  end
end)
