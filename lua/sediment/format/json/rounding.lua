-- Recognizes the floats that an integer may have been rounded to, and spells numbers exactly.
local core = require "sediment.core"

local rounding = {}

local EXACT = 2 ^ 53
local math_type = rawget(math, "type")

--- Whether different integers can have this value.
---@param number number
---@return boolean
function rounding.is_coarse(number)
  if number > -EXACT and number < EXACT then return false end
  return not (math_type and math_type(number) == "integer")
end

--- Whether it may be a rounded id of 64 bits. A larger float is more likely meant as one.
---@param number number
---@return boolean
function rounding.may_be_id(number)
  return rounding.is_coarse(number) and math.abs(number) <= 2 ^ 64
end

--- The binary order of magnitude.
---@param number number
---@return number
function rounding.magnitude(number) return math.floor(math.log(math.abs(number), 2)) end

--- Text that reads back as the same number.
---@param number number
---@return string
function rounding.text(number)
  if number == 0 and 1 / number < 0 then return "-0" end
  return core.number_text(number)
end

return rounding
