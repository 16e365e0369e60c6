-- Encodes bytes in base64, with padding.
local char, floor = string.char, math.floor

local DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

local function quartet(group)
  local a, b, c = group:byte(1, 3)
  local n = a * 65536 + (b or 0) * 256 + (c or 0)
  local function digit(unit) return DIGITS:byte(floor(n / unit) % 64 + 1) end
  return char(digit(262144), digit(4096), b and digit(64) or 61, c and digit(1) or 61)
end

---@param bytes string
---@return string
return function(bytes) return (bytes:gsub("..?.?", quartet)) end
