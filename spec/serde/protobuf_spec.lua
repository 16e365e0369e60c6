-- Protobuf values and schemas. `make decoders` compares the decoder with Google's.
local serde = require "sediment.serde"
local wire = require "serde.wire"

local field, message = wire.field, wire.message
local KNOWN = ".google.protobuf."
local MINUS_ONE = ("\255"):rep(9) .. "\1"
local ENUM = field(5, field(1, "E") .. field(2, field(1, "A") .. field(2, 0)) ..
  field(2, field(1, "B") .. field(2, 1)))
local ROW = message("Row", {
  "string s 2", "int32 n 1", "uint64 u 3", "sint32 list 4 repeated", "Row child 5",
  "string x 6 oneof", "Row y 7 oneof", "Pair map 8 repeated", "E e 9", "E es 10 repeated",
  "Row g 11 group", "bytes b 12",
}, wire.entry("Pair", "int32", "E"))

local function codec(syntax, ...) return assert(serde.compile(wire.file(syntax, { ... }, ENUM))) end

local function assert_invalid(problem, value, text, code)
  assert.is_nil(value)
  assert.equal("invalid_record", code)
  assert.matches(problem, text, 1, true)
end

local function pair(key, value) return field(8, field(1, key) .. field(2, value)) end

describe("a Protobuf value", function()
  local proto2, proto3 = codec("proto2", ROW), codec("proto3", ROW)

  for title, case in pairs {
    ["follows the schema's order"] = { field(1, 7) .. field(2, "a"), '{"s":"a","n":7}' },
    ["has 64-bit strings"] =
      { "\24" .. MINUS_ONE .. "\8" .. MINUS_ONE, '{"n":-1,"u":"18446744073709551615"}' },
    ["omits defaults in proto3"] = { field(1, 0) .. field(4, ""), "{}", '{"n":0}' },
    ["joins packed and plain items"] = { field(4, "\1\2") .. field(4, 3), '{"list":[-1,1,-2]}' },
    ["merges repeated occurrences"] = {
      field(5, field(1, 1) .. field(2, "a")) .. field(5, field(1, 2)), '{"child":{"s":"a","n":2}}',
    },
    ["keeps the last field of a oneof"] = {
      field(7, field(1, 1)) .. field(6, "") .. field(7, ""), '{"y":{}}',
    },
    ["keeps the last entry of a key"] = {
      pair(2, 0) .. pair(1, 0) .. pair(2, 1), '{"map":{"1":"A","2":"B"}}',
    },
    ["drops unknown enum values in proto2"] = {
      pair(1, 9) .. field(9, 9) .. field(10, "\9"), '{"map":{"1":9},"e":9,"es":[9]}', "{}",
    },
    ["skips unknown and mistyped fields"] =
      { field(99, "x") .. field(2, 5) .. "\163\6\164\6", "{}" },
    ["reads groups"] = { "\91" .. field(1, 1) .. "\92", '{"g":{"n":1}}' },
  } do
    it(title, function()
      assert.equal(case[2], proto3:json("\0" .. case[1]))
      assert.equal(case[3] or case[2], proto2:json("\0" .. case[1]))
    end)
  end

  it("keeps the presence of an optional field that has no oneof", function()
    local item = codec("proto3", message("M", { "int32 a 1 optional", "string b 2 optional" }))
    assert.equal('{"a":0,"b":""}', item:json("\0" .. field(1, 0) .. field(2, "")))
    assert.equal('{"a":0,"b":null}', item:connect_json("\0" .. field(1, 0)))
  end)

  it("has the same form in Lua", function()
    assert.same({ u = "5", b = "/w==", list = { -1 }, map = { ["1"] = "B" } },
      proto3:decode("\0" .. field(3, 5) .. field(12, "\255") .. field(4, 1) .. pair(1, 1)))
  end)

  it("has every field in connect_json", function()
    assert.equal('{"s":"","n":0,"u":"0","list":[],"child":null,"x":null,"y":null,"map":{},' ..
      '"e":"A","es":[],"g":null,"b":""}', proto3:connect_json "\0")
  end)

  it("is the message that its indexes name", function()
    local nested = field(3, message("C", { "int32 c 1" }))
    local file =
      codec("proto3", message("A", { "int32 a 1" }), message("B", { "int32 b 1" }, nested))
    assert.equal('{"a":1}', file:json "\0\8\1")
    assert.equal('{"b":1}', file:json "\2\2\8\1")
    assert.equal('{"c":1}', file:json "\4\2\0\8\1")
    for _, indexes in ipairs { "\2\4", "\1", "\2\1", "\4\0\0" } do
      assert_invalid("message indexes", file:json(indexes))
    end
  end)

  for _, case in ipairs {
    { "Timestamp", field(1, 1) .. field(2, 120000000), '"1970-01-01T00:00:01.120Z"' },
    { "Duration", "\16" .. MINUS_ONE, '"-0.000000001s"' },
    { "Int64Value", "", '"0"' },
    { "FieldMask", field(1, "a_b") .. field(1, "c"), '"aB,c"' },
    { "Struct", field(1, field(1, "k") .. field(2, field(6, field(1, field(1, 0))))),
      '{"k":[null]}' },
    { "Any", field(1, "x/demo.Row") .. field(2, field(1, 1)), '{"@type":"x/demo.Row","n":1}' },
    { "Any", field(1, "x/Other") .. field(2, "abc"), '{"@type":"x/Other","value":"YWJj"}' },
  } do
    it("of the type " .. case[1] .. " is " .. case[3], function()
      local holder = codec("proto3", message("M", { KNOWN .. case[1] .. " v 1" }), ROW)
      assert.equal('{"v":' .. case[3] .. "}", holder:json("\0" .. field(1, case[2])))
    end)
  end

  it("can have more fields than the decoder's buffers", function()
    local row = proto3:decode("\0" .. field(5, field(4, 2)):rep(5000))
    assert.equal(5000, #row.child.list)
  end)

  local deep = ""
  for _ = 1, 200 do deep = field(5, deep) end
  for _, case in ipairs {
    { "truncated", "\18\5a" }, { "truncated", field(4, "\128") }, { "field number", "\0" },
    { "wire type", "\15" }, { "wire type", "\91\100" },
    { "UTF-8 (in the field s)", field(2, "\255") },
    { "levels of nesting", deep }, { "levels of nesting", ("\91"):rep(100000) },
  } do
    it("is rejected: " .. case[1], function()
      assert_invalid(case[1], proto3:decode("\0" .. case[2]))
      assert_invalid(case[1], proto3:json("\0" .. case[2]))
    end)
  end
end)

describe("a Protobuf schema", function()
  it("uses the messages and extensions of its imports", function()
    local extension =
      field(7, field(1, "more") .. field(2, ".demo.Base") .. field(3, 100) .. field(5, 5))
    local schema = wire.file("proto2", { message("Top", { ".demo.Base base 1" }) }, extension)
    schema.references = { { name = "base.proto",
      schema = wire.file("proto2", { message("Base", {}) }) } }
    assert.equal('{"base":{"[demo.more]":1}}',
      assert(serde.compile(schema)):json("\0" .. field(1, field(100, 1))))
  end)

  for problem, descriptor in pairs {
    ["Missing is not defined"] = message("M", { "Missing a 1" }),
    ["skip.known.types=false"] = message("M", { ".google.type.DayOfWeek a 1" }),
    ["schemas --import"] = message("M", { "map<string,int32> a 1" }),
    ["b is defined twice"] = message("M", { "int32 a 1", "int32 b 1" }),
    ["number of the field"] = message("M", { "int32 a 0" }),
    ["map entry"] = message("M", {}, wire.entry("Pair", "double", "int32")),
    ["descriptor is invalid"] = "\255",
  } do
    it("is rejected: " .. problem, function()
      assert_invalid(problem, serde.compile(wire.file("proto3", { descriptor })))
    end)
  end

  it("is unsupported as source text, and with editions", function()
    local source = { type = "PROTOBUF", text = 'syntax = "proto3";' }
    assert.equal("unsupported", select(3, serde.compile(source)))
    assert.equal("unsupported", select(3, serde.compile(wire.file("editions", { ROW }))))
  end)
end)
