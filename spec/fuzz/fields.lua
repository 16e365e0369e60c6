-- For fields.c. An input is a row. If the ledger shortens it, the whole row must be valid, and have
-- the same declared members as the short one, which has no others.
package.path = "lua/?.lua;lua/?/init.lua"
local core = require "sediment.core"
local json = require "sediment.format.json"

local IS_DECLARED = { a = true, [""] = true, ['é"'] = true }

local decode, encode = json.new_sorted()
local ledger = core.view_ledger({}, "map", {}, type, core.view_writes(), core.view_writes(), 99)
for name in pairs(IS_DECLARED) do ledger:declare_field(name) end

local function is_same(a, b)
  if type(a) ~= "table" or type(b) ~= "table" then return a == b end
  for key, item in pairs(a) do
    if not is_same(item, b[key]) then return false end
  end
  for key in pairs(b) do
    if a[key] == nil then return false end
  end
  return true
end

return function(input)
  local selected = ledger:select_fields(input)
  if not selected then return end
  local whole, short = decode(input), decode(selected)
  for name in pairs(whole) do
    if not IS_DECLARED[name] then whole[name] = nil end
  end
  assert(is_same(whole, short))
  local can_encode, text = pcall(encode, whole)
  assert(not can_encode or text == encode(short))
end
