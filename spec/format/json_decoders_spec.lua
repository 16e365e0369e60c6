-- The format json decodes most texts in C. An empty schema selects the general decoder instead.
local Random = require "lifecycle.random"
local core = require "sediment.core"
local json = require "sediment.format.json"
local value_of = require "sediment.format.lua_value"

local ATOMS = { '"\1"', '"\255"', "1\0", '" ["' }
for atom in ([==[0 -0 -0.0 1 2.0 1.50 1e2 1E+2 0.1 0.00001 1e-7 1e400 1e-400 1e22 100.0 1e15 0.0
  9007199254740991 9007199254740992 9007199254740993 -9223372036854775808 9223372036854775807
  9223372036854775808 0.12345678901234567890 0.12345678901234568 0.30000000000000004
  123456789012345.5 null true false "" "a" "\u0000\n\/" "\ud800" "\ud83d\ude00" "\x"
  "1234567890123456789" [] {} 01 nan Infinity +1 1. 0x10]==]):gmatch "%S+" do
  ATOMS[#ATOMS + 1] = atom
end
local NAMES = { '"a"', '"b"', '"c"', '"\\u0061"', '"\\udc00"', '""' }

local function text_of(r, depth)
  local kind, items = r:int(1, depth < 3 and 3 or 1), {}
  if kind == 1 then return r:pick(ATOMS) end
  for i = 1, r:int(1, 3) do
    items[i] = (kind == 2 and r:pick(NAMES) .. ":" or "") .. text_of(r, depth + 1)
  end
  return (kind == 2 and "{%s}" or " [%s] "):format(table.concat(items, ","))
end

local number_type = rawget(math, "type") or type

local function shown(value)
  if type(value) == "number" then return ("%s %.17g"):format(number_type(value), value) end
  if type(value) ~= "table" then return type(value) .. " " .. tostring(value) end
  local items = {}
  for key, item in pairs(value) do items[#items + 1] = key .. "=" .. shown(item) end
  table.sort(items)
  return tostring(getmetatable(value)) .. "{" .. table.concat(items, ",") .. "}"
end

describe("the format json", function()
  local _, encode = json.new()

  -- The value, and what a kv would write for it.
  local function outcome(text, schema)
    local ok, value = pcall(value_of, text, schema)
    if not ok then return value.message end
    local is_written, written = pcall(encode, value)
    local members = {} -- Their order is that of a Lua table.
    if not is_written then written = "rejected" end
    for member in written:gmatch "[^,{}]+" do table.insert(members, member) end
    table.sort(members)
    return shown(value) .. " " .. table.concat(members, ",")
  end

  it("has the values, spellings and errors of the general decoder", function()
    local r = Random.new(1)
    for _ = 1, 5000 do
      local text = text_of(r, 0)
      assert.equal(outcome(text, {}), outcome(text), text)
    end
  end)

  it("has its limit on nesting", function()
    for _, depth in ipairs { 50, 99, 100, 101, 127, 128, 129, 199, 200, 201, 999, 1000, 1001 } do
      local text = ("["):rep(depth) .. ("]"):rep(depth)
      assert.equal((pcall(value_of, text, {})), (pcall(value_of, text)), depth)
    end
  end)

  it("does not split a usual record into its members", function()
    local scan = spy.on(core, "json_scan")
    finally(function() scan:revert() end)
    assert.same({ id = 1, items = { { n = 2.5 } } }, value_of '{"id":1,"items":[{"n":2.50}]}')
    assert.equal(1, #scan.calls)
  end)
end)
