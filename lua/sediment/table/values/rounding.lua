-- Recognizes the floats that an integer may have been rounded to.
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

return rounding
