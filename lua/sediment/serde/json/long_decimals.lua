-- JSON decimals that have more digits than a Lua number. A copy of such a number is like any other,
-- so this infers from its value which digits it should have, and says when that is a guess.
local core = require "sediment.core"
local marks = require "sediment.serde.json.marks"

local long_decimals = {}

---@class sediment.long_decimal
---@field text string
---@field key any where it was decoded
---@field is_short boolean its number is one that a program may well write, such as 100
---@field has_twin? boolean its table had the same number with other digits
---@field has_rival? boolean so had another table

local EXACT_DIGITS, SHORT_DIGITS, NONE = 15, 13, {}

---@type table<table, table<number, sediment.long_decimal>>
local by_table = setmetatable({}, { __mode = "k" })
--- The last one with each value, while its table lives.
---@type table<number, sediment.long_decimal>
local by_value = setmetatable({}, { __mode = "v" })

local function digits_of(text)
  return text:match("^[^eE]*"):gsub("%D", ""):match "[1-9].*[1-9]" or ""
end

-- Many programs print doubles with 17 digits, which adds nothing to the number.
local function is_long(text, number)
  local digits = #text > EXACT_DIGITS and text:find "[.eE]" and digits_of(text) or ""
  return #digits > 17 or #digits > EXACT_DIGITS and digits ~= digits_of(("%.17g"):format(number))
    and digits ~= digits_of(core.number_text(number))
end

local function new(key, text, number)
  local decimal = {
    key = key, text = text, is_short = #digits_of(core.number_text(number)) <= SHORT_DIGITS,
  }
  local other = by_value[number]
  if other and (other.text ~= text or other.has_rival) then
    decimal.has_rival, other.has_rival = true, true
  end
  by_value[number] = decimal
  return decimal
end

--- Call once a decoded table and its spellings are complete.
---@param t table
function long_decimals.note(t)
  local spelled, found = marks.spellings[t] or NONE, nil
  for key, spelling in next, spelled do
    local number = spelling.value
    if not (found and found[number]) and is_long(spelling.text, number) then
      found = found or {}
      found[number] = new(key, spelling.text, number)
    end
  end
  by_table[t] = found
  if not found then return end
  for key, item in next, t do
    local decimal = found[item]
    if decimal and (spelled[key] or NONE).text ~= decimal.text then decimal.has_twin = true end
  end
end

--- Returns the spelling of the number at `t[key]`, if it needs one, and whether it may be wrong.
---@param t? table
---@param key any
---@param number number
---@param own? string|false the spelling that was decoded there, if the number still has it
---@return string|false|nil text, boolean? is_guess
function long_decimals.spelling(t, key, number, own)
  local decimal = (by_table[t] or NONE)[number]
  if not (t and decimal) then
    return own, not own and by_value[number] ~= nil and not by_value[number].is_short
  end
  local is_item = type(key) == "number"
  if decimal.has_twin then return own, is_item or rawget(t, decimal.key) ~= number end
  if own or key == decimal.key then return own, own and decimal.has_rival end
  -- Any other equal number may be the program's own, such as the result of math.floor.
  local has_moved = is_item and type(decimal.key) == "number" and rawget(t, decimal.key) ~= number
  return has_moved and decimal.text, not has_moved or decimal.is_short or decimal.has_rival
end

return long_decimals
