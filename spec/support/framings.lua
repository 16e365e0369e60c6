-- Compressed payloads of a two-record batch in unusual framings, and whether Kafka reads each.
-- framings_spec.lua checks Sediment against the verdicts; spec/kafka/codecs checks Kafka.
local function unhex(text)
  return (text:gsub("%s*(%x%x)", function(byte) return string.char(tonumber(byte, 16)) end))
end

local A, B = unhex "10 00 00 00 02 6b 02 61 00", unhex "10 00 00 02 02 6b 02 62 00"
local AB = A .. B
local HEAD, TAIL = AB:sub(1, 4), AB:sub(5)
local CRC32 = {
  [""] = "00000000", [A] = "35fb4ca3", [B] = "fd09a9c5",
  [AB] = "31f82d1f", [HEAD] = "83885d71", [TAIL] = "a3122e87",
}
local SKIPPABLE = unhex "502a4d18 03000000 010203"

local function le32(n) return string.char(n, 0, 0, 0) end

-- The encoders store their input uncompressed, so that the cases depend on no library.
local function gzip(data)
  local block = string.char(1, #data, 0, 255 - #data, 255) .. data
  return unhex "1f8b 08 00 00000000 00 03" .. block .. unhex(CRC32[data]) .. le32(#data)
end

local function raw_snappy(data) return string.char(#data, (#data - 1) * 4) .. data end

local function snappy(data, version)
  local header = "\130SNAPPY\0" .. le32(version or 1):reverse() .. le32(1):reverse()
  return data == "" and header or header .. le32(#data + 2):reverse() .. raw_snappy(data)
end

local function lz4(data)
  local block = data == "" and "" or string.char(#data, 0, 0, 128) .. data
  return unhex "04224d18 60 40 82" .. block .. le32(0)
end

local function zstd(data, size)
  local header = unhex "28b52ffd" .. (size and string.char(32, size) or "\0\0")
  return header .. string.char(#data * 8 + 1, 0, 0) .. data
end

local CODECS = { { "gzip", gzip }, { "snappy", snappy }, { "lz4", lz4 }, { "zstd", zstd } }
local cases = {}

local function add(codec, name, readable, payload)
  name = CODECS[codec][1] .. ": " .. name
  cases[#cases + 1] = { codec = codec, name = name, readable = readable, payload = payload }
end

for codec, entry in ipairs(CODECS) do
  local pack = entry[2]
  local function case(name, readers, payload)
    add(codec, name, readers:find(entry[1], 1, true) ~= nil, payload)
  end
  case("one stream", "gzip snappy lz4 zstd", pack(AB))
  case("a stream per record", "gzip snappy zstd", pack(A) .. pack(B))
  case("a record that spans streams", "gzip snappy zstd", pack(HEAD) .. pack(TAIL))
  case("an empty stream first", "gzip snappy zstd", pack "" .. pack(AB))
  case("an empty stream between", "gzip snappy zstd", pack(A) .. pack "" .. pack(B))
  case("an empty stream last", "gzip snappy lz4 zstd", pack(AB) .. pack "")
  case("a skippable frame first", "zstd", SKIPPABLE .. pack(AB))
  case("a skippable frame between", "zstd", pack(A) .. SKIPPABLE .. pack(B))
  case("a skippable frame last", "gzip lz4 zstd", pack(AB) .. SKIPPABLE)
  case("one trailing byte", "gzip snappy lz4", pack(AB) .. "\0")
  case("three trailing bytes", "gzip snappy lz4", pack(AB) .. "xyz")
  case("trailing zeros", "gzip lz4", pack(AB) .. ("\0"):rep(32))
  case("trailing text", "gzip lz4", pack(AB) .. ("x"):rep(32))
  -- Kafka overlooks a truncated last zstd frame; Sediment does not.
  if pack ~= zstd then
    case("a truncated header last", "gzip lz4", pack(AB) .. pack(A):sub(1, 5))
  end
  case("an invalid header last", "gzip lz4", pack(AB) .. pack(A):sub(1, 2) .. ("x"):rep(32))
  case("a byte between streams", "", pack(A) .. "\0" .. pack(B))
  case("a truncated second stream", "", pack(A) .. pack(B):sub(1, -2))
  case("a surplus record in a second stream", "lz4", pack(AB) .. pack(B))
end

add(1, "a wrong checksum in the second member", false,
  gzip(A) .. gzip(B):sub(1, -9) .. le32(0) .. le32(9))
add(2, "version 0 in the second header", false, snappy(A) .. snappy(B, 0))
add(2, "two raw blocks", false, raw_snappy(A) .. raw_snappy(B))
add(4, "frames that state their sizes", true, zstd(A, #A) .. zstd(B, #B))
add(4, "a wrong size in the second frame", false, zstd(A, #A) .. zstd(B, #B + 1))

return cases
