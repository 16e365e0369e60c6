-- Writes the seeds of the targets `serde` and `text`. See seeds.sh.
local core = require "sediment.core"
local wire = require "serde.wire"

local field, long, text = wire.field, wire.long, wire.string
local JSON = '{"a": [1.50, -0, 1e3, 18446744073709551616, true, null], "\\u00e9\\ud83d\\ude00": {}}'

local function write(name, bytes)
  local file = assert(io.open("spec/fuzz/corpus/" .. name, "wb"))
  assert(file:write(bytes))
  assert(file:close())
end

local function logical(type, name)
  return ('{"type":"%s","logicalType":"%s","precision":9,"scale":2}'):format(type, name)
end

local function fixed(size, name)
  return ('{"type":"fixed","name":"%s","size":%d,"logicalType":"%s"}'):format(name, size, name)
end

local BRANCHES = {
  '"null"', '"boolean"', '"long"', '"float"', '"double"', '"string"', '"bytes"', '"R"',
  '{"type":"map","values":"R"}', '{"type":"enum","name":"E","symbols":["A"]}',
  logical("bytes", "decimal"), logical("bytes", "big-decimal"), logical("int", "date"),
  logical("long", "time-micros"), logical("long", "timestamp-nanos"), fixed(16, "uuid"),
  fixed(12, "duration"), '{"type":"string","connect.name":"io.debezium.data.Json"}',
}
write("serde/avro", 'A{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array",' ..
  '"items":[' .. table.concat(BRANCHES, ",") .. "]}}]}@@@" .. long(4) .. long(7) .. "\0" ..
  long(10) .. text "\1\2" .. long(8) .. long(1) .. text "k" .. "\0\0" ..
  long(17) .. text(JSON) .. "\0")

local KNOWN = ".google.protobuf."
local message = wire.message("M", {
  "string s 1", "sint64 n 2 repeated", "M m 3 oneof", "float f 4 oneof", "Pair p 5 repeated",
  "E e 6 repeated", "M g 7 group", KNOWN .. "Any a 8", KNOWN .. "Value v 9", "bytes b 13",
  KNOWN .. "Timestamp t 10", KNOWN .. "Duration d 11", KNOWN .. "FieldMask k 12",
}, wire.entry("Pair", "string", "E"))
local enum = field(5, field(1, "E") .. field(2, field(1, "A") .. field(2, 0)))
local value = field(1, "s") .. field(2, "\1\2") .. field(3, field(2, 5)) ..
  field(5, field(1, "k")) ..
  field(5, field(2, 0)) .. field(6, "\0\1") .. "\59\60" .. field(10, field(1, 9)) ..
  field(8, field(1, "/demo.M") .. field(2, field(13, "b"))) .. field(11, field(2, 9)) ..
  field(9, field(5, field(1, field(1, "k") .. field(2, field(6, ""))))) ..
  field(12, field(1, "a_b"))
for _, syntax in ipairs { "proto2", "proto3" } do
  local descriptor = core.from_base64(wire.file(syntax, { message }, enum).text)
  write("serde/" .. syntax, "P" .. descriptor .. "@@@\0" .. value)
end
write("serde/json", "J@@@" .. JSON)
write("text/json", JSON)
write("text/number", "-1234.5678e-2")
