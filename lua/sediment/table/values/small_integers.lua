-- Counters are the usual values of a job. LuaJIT compiles these conversions, but no call of C.
local small_integers = {}

--- Returns the digits of a small positive integer, and nil for any other value.
---@param n any
---@return string?
function small_integers.text(n)
  return type(n) == "number" and n > 0 and n < 2 ^ 31 and n % 1 == 0 and ("%d"):format(n) or nil
end

--- The reverse.
---@param text string
---@return integer?
function small_integers.value(text)
  local n = #text <= 10 and tonumber(text)
  return n and small_integers.text(n) == text and n --[[@as integer]] or nil
end

return small_integers
