-- Numbers in messages.
local numbers = {}

--- 221702 -> "221,702"
---@param n number
---@return string
function numbers.grouped(n)
  local digits = ("%.0f"):format(n)
  if #digits <= 3 then return digits end
  digits = digits:reverse():gsub("%d%d%d", "%0,"):reverse()
  return (digits:gsub("^(%-?),", "%1"))
end

--- "1 topic", "2 topics"
---@param n number
---@param noun string
---@return string
function numbers.count(n, noun)
  return numbers.grouped(n) .. " " .. noun .. (n == 1 and "" or "s")
end

return numbers
