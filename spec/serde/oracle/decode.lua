-- For compare.py: prints each value's JSON text, or "!" and its error. It also checks that the Lua
-- value agrees with that text.
local cjson = require "cjson"
local core = require "sediment.core"
local serde = require "sediment.serde"

local json = assert(serde.compile { type = "JSON", text = "{}" })
local WORDS = { Infinity = math.huge, ["-Infinity"] = -math.huge }

local function agrees(value, parsed)
  if type(value) == "table" and type(parsed) == "table" then
    for key, item in pairs(value) do
      if not agrees(item, parsed[key]) then return false end
    end
    for key in pairs(parsed) do
      if value[key] == nil then return false end
    end
    return true
  end
  if value == parsed or type(parsed) ~= "string" then return value == parsed end
  return value == WORDS[parsed] or value ~= value and parsed == "NaN" or
    value == core.from_base64(parsed)
end

for line in io.lines() do
  local case = cjson.decode(line)
  local codec = assert(serde.compile(case.schema))
  for _, digits in ipairs(case.values) do
    local bytes = core.from_base64(digits)
    local text, message = codec:json(bytes)
    if text then
      assert(agrees(codec:decode(bytes), json:decode(text)), text)
      assert(json:json(assert(codec:connect_json(bytes))))
    end
    print(text or "!" .. message)
  end
end
