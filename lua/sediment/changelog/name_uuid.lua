-- Java's UUID.nameUUIDFromBytes, which is an MD5 digest. It uses arithmetic because the Luas share
-- no bit operators, so it suits only short texts.
local WORD = 2 ^ 32
local SHIFTS = { { 7, 12, 17, 22 }, { 5, 9, 14, 20 }, { 4, 11, 16, 23 }, { 6, 10, 15, 21 } }
local STRIDES, STARTS = { 1, 5, 3, 7 }, { 0, 1, 5, 0 }
-- Each round's function of three bits, as a truth table.
local TRUTHS = { "01010011", "00100111", "01101001", "10011100" }

local function mix(truth, b, c, d)
  local result = 0
  for i = 0, 31 do
    if truth:byte(b % 2 * 4 + c % 2 * 2 + d % 2 + 1) == 49 then result = result + 2 ^ i end
    b, c, d = math.floor(b / 2), math.floor(c / 2), math.floor(d / 2)
  end
  return result
end

local function byte_of(n, i) return math.floor(n / 256 ^ i) % 256 end

local function add_block(state, bytes, at)
  local a, b, c, d = state[1], state[2], state[3], state[4]
  for i = 0, 63 do
    local round = math.floor(i / 16) + 1
    local from, shift = at + (STRIDES[round] * i + STARTS[round]) % 16 * 4, SHIFTS[round][i % 4 + 1]
    local sum = a + mix(TRUTHS[round], b, c, d) + math.floor(math.abs(math.sin(i + 1)) * WORD)
    for j = 0, 3 do sum = sum + bytes:byte(from + j) * 256 ^ j end
    local shifted = sum % WORD * 2 ^ shift
    a, b, c, d = d, (b + shifted % WORD + math.floor(shifted / WORD)) % WORD, b, c
  end
  for i, n in ipairs { a, b, c, d } do state[i] = (state[i] + n) % WORD end
end

---@param name string
---@return string
return function(name)
  local bytes = name .. "\128" .. ("\0"):rep((55 - #name) % 64)
  for i = 0, 7 do bytes = bytes .. string.char(byte_of(8 * #name, i)) end
  local state, parts = { 0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476 }, {}
  for at = 1, #bytes, 64 do add_block(state, bytes, at) end
  for i = 0, 15 do
    local byte = byte_of(state[math.floor(i / 4) + 1], i % 4)
    byte = i == 6 and byte % 16 + 48 or i == 8 and byte % 64 + 128 or byte -- version, variant
    parts[i + 1] = (i >= 4 and i <= 10 and i % 2 == 0 and "-%02x" or "%02x"):format(byte)
  end
  return table.concat(parts)
end
