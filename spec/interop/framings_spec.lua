-- Concatenated streams, skippable frames and trailing bytes are read exactly if Kafka reads them.
local craft = require "craft"
local sediment = require "sediment"
local support = require "support"

local has_bit, bit = pcall(require, "bit")
local xor = has_bit and rawget(_G, "jit") and bit.bxor or load "local a, b = ... return a ~ b"

local function crc32c(bytes)
  local crc = 0xffffffff
  for i = 1, #bytes do
    crc = xor(crc, bytes:byte(i)) % 2 ^ 32
    for _ = 1, 8 do crc = xor(math.floor(crc / 2), crc % 2 * 0x82f63b78) % 2 ^ 32 end
  end
  return 0xffffffff - crc
end

local function be(n, size)
  return size == 0 and "" or be(math.floor(n / 256), size - 1) .. string.char(n % 256)
end

local function batch_of(case)
  local body = be(case.codec, 2) .. be(1, 4) .. be(support.now, 8):rep(2) .. ("\255"):rep(14)
    .. be(2, 4) .. case.payload
  return be(0, 8) .. be(#body + 9, 4) .. be(0, 4) .. "\2" .. be(crc32c(body), 4) .. body
end

describe("a compressed batch", function()
  after_each(function() support.cleanup() end)

  for _, case in ipairs(require "framings") do
    it((case.readable and "is read, " or "is corrupt, ") .. case.name, function()
      local dir = craft.directory { [0] = batch_of(case) }
      local partition = assert(sediment.open_partition(dir))
      local ok, result = pcall(function() return support.words(partition:records()) end)
      partition:close()
      if not ok and result.code == "unsupported" then return pending(result.message) end
      assert.equal(case.readable and "k=a k=b" or "corrupt", ok and result or result.code)
    end)
  end
end)
