-- For tuple.c. An input is tried as a stored key, as JSON, and as lines that each describe a tuple.
-- In a line, "|" separates the parts, and the first byte of each selects its type.
package.path = "lua/?.lua;lua/?/init.lua"
local core = require "sediment.core"
local tuple = require "sediment.format.tuple"

local unpack = rawget(string, "unpack") -- The fuzzers run on Lua 5.4.

local EXACT, PADDING = 2 ^ 53, ("\0"):rep(8)

local function part_of(kind, text)
  local n = kind == "n" and tonumber(text)
    or kind == "i" and unpack("<i8", text .. PADDING)
    or kind == "d" and unpack(">d", text .. PADDING)
  return n and n - n == 0 and n or text
end

-- Such an integer and the string of its digits are the same part.
local function is_large(part)
  local n = type(part) == "number" and part or tonumber(part:match "^%-?[1-9]%d*$" or "0")
  return n >= EXACT or n <= -EXACT
end

local function check_round_trip(parts, bytes)
  local decoded = tuple.parts(bytes)
  assert(#decoded == #parts, "the number of parts has changed")
  for i, part in ipairs(parts) do
    local is_spelled = type(part) == "number" and is_large(part)
    assert(part == (is_spelled and tonumber(decoded[i]) or decoded[i]), "a part has changed")
  end
  assert(tuple.bytes(decoded) == bytes, "the decoded parts are another key")
  local text = tuple.text(bytes)
  assert(tuple.bytes(text) == bytes, "the JSON is another key: " .. text)
  local last = decoded[#decoded]
  assert(last == tuple.last(bytes) or last == tonumber(tuple.last(bytes)), "wrong last part")
end

-- Returns nil if a string and a number decide, since their order is unspecified.
local function precedes(first, second)
  for i = 1, math.min(#first, #second) do
    local a, b = first[i], second[i]
    if type(a) ~= type(b) then return nil end
    if type(a) == "string" and (is_large(a) or is_large(b)) then return nil end
    if a ~= b then return a < b end
  end
  return #first < #second
end

local function check_order(first, second)
  local expected = precedes(first, second)
  local got = core.key_less(tuple.bytes(first), tuple.bytes(second))
  assert(expected == nil or expected == got, "the keys sort differently from their parts")
end

local function check_tuple(parts, previous)
  check_round_trip(parts, tuple.bytes(parts))
  check_order(previous, parts)
  check_order(parts, previous)
end

-- Unrelated parts rarely share a prefix, which is where the order is most likely to be wrong.
local function neighbors(part)
  if type(part) == "string" then return { part .. "\0", part .. "\1", part:sub(1, -2) } end
  return { math.floor(part), part - 0.5, part + 1, part / 10, part * (1 - 2 ^ -53), -part }
end

---@param input string
return function(input)
  -- Another producer can write any key.
  tuple.parts(input)
  tuple.last(input)
  tuple.text(input)
  tuple.text(input:rep(40) .. "\0") -- It ends as a tuple does, and may not fit on the C stack.
  check_round_trip({ input:rep(40) .. "x" }, tuple.bytes { input:rep(40) .. "x" })
  local spelled = tuple.bytes(input)
  if spelled and spelled ~= "" then check_round_trip(tuple.parts(spelled), spelled) end

  local previous = {}
  for line in input:gmatch "[^\n]+" do
    local parts = {}
    for kind, text in line:gmatch "(.)([^|]*)|?" do parts[#parts + 1] = part_of(kind, text) end
    check_tuple(parts, previous)
    for _, near in ipairs(neighbors(parts[1])) do check_tuple({ near }, parts) end
    previous = parts
  end
end
