-- Converts counters, which are the usual values of a job, in code that LuaJIT compiles.
local small_integers = {}

--- Returns the digits of a small positive integer, and nil for any other value.
---@param n any
---@return string?
function small_integers.text(n)
  if type(n) ~= "number" then return nil end
  local is_small = n > 0 and n < 2 ^ 31 and n % 1 == 0
  if not is_small then return nil end
  return (("%d"):format(n))
end

--- The reverse.
---@param text string
---@return integer?
function small_integers.value(text)
  local n = #text <= 10 and tonumber(text)
  return n and small_integers.text(n) == text and n --[[@as integer]] or nil
end

return small_integers
