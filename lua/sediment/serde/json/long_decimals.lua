-- JSON decimals that have more digits than a Lua number. Once such a number has moved within its
-- object or array, only its value shows which digits it had.
local core = require "sediment.core"
local marks = require "sediment.serde.json.marks"

local long_decimals = {}

---@class sediment.long_decimal
---@field text string
---@field key any where it was decoded
---@field is_short boolean its number is one that a program may well write, such as 100
---@field has_twin? boolean its table had the same number with other digits

local EXACT_DIGITS, DOUBLE_DIGITS, SHORT_DIGITS = 15, 17, 13
local NONE = {}

local decimals = marks.decimals

local function digits_of(text)
  return text:match("^[^eE]*"):gsub("%D", ""):match "[1-9].*[1-9]" or ""
end

local function is_long(text, number)
  if #text <= EXACT_DIGITS or not text:find "[.eE]" then return false end
  local digits = digits_of(text)
  if #digits <= EXACT_DIGITS then return false end
  if #digits > DOUBLE_DIGITS then return true end
  -- Many programs print doubles with 17 digits, which adds nothing to the number.
  if digits == digits_of(("%.17g"):format(number)) then return false end
  return digits ~= digits_of(core.number_text(number))
end

--- Call once a decoded table and its spellings are complete.
---@param t table
function long_decimals.note(t)
  local spelled, found = marks.spellings[t] or NONE, nil
  for key, spelling in next, spelled do
    local number = spelling.value
    if not (found and found[number]) and is_long(spelling.text, number) then
      local is_short = #digits_of(core.number_text(number)) <= SHORT_DIGITS
      found = found or {}
      found[number] = { key = key, text = spelling.text, is_short = is_short }
    end
  end
  decimals[t] = found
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
---@param own? string the spelling that was decoded there, if the number still has it
---@return string? text, boolean? is_guess
function long_decimals.spelling(t, key, number, own)
  local decimal = decimals[t] and decimals[t][number]
  if not (t and decimal) then return own end
  local is_item, has_left = type(key) == "number", rawget(t, decimal.key) ~= number
  if decimal.has_twin then return own, is_item or has_left end
  if own or key == decimal.key then return own end
  local has_moved = is_item and has_left and type(decimal.key) == "number"
  if has_moved then return decimal.text, decimal.is_short end
  return nil, true -- It may be the program's own number, such as the result of math.floor.
end

return long_decimals
