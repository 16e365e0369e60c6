-- Avro values and schemas. `make decoders` compares the decoder with fastavro.
local cjson = require "cjson"
local serde = require "sediment.serde"
local wire = require "serde.wire"

local long, text = wire.long, wire.string

local function codec(schema, references)
  return assert(serde.compile { type = "AVRO", text = schema, references = references })
end

local function record(name, ...)
  local fields = {}
  for i, type in ipairs { ... } do
    fields[i] = ('{"name":"%s","type":%s}'):format(string.char(96 + i), type)
  end
  return ('{"type":"record","name":"%s","fields":[%s]}'):format(name, table.concat(fields, ","))
end

local function logical(type, name, more)
  return ('{"type":"%s","logicalType":"%s"%s}'):format(type, name, more or "")
end

local function connect(type, name)
  return ('{"type":"%s","connect.name":"io.debezium.%s"}'):format(type, name)
end

local function array(items) return '{"type":"array","items":' .. items .. "}" end

local function assert_invalid(problem, value, message, code)
  assert.is_nil(value)
  assert.equal("invalid_record", code)
  assert.matches(problem, message, 1, true)
end

local DECIMAL = logical("bytes", "decimal", ',"precision":9,"scale":2')
local LIST = record("List", DECIMAL, '["null","List"]')

describe("an Avro value", function()
  for _, case in ipairs {
    { '"long"', ("\255"):rep(9) .. "\1", "-9223372036854775808" },
    { '"float"', "\205\204\204\61", "0.1" },
    { '"double"', "\0\0\0\0\0\0\240\255", '"-Infinity"' },
    { '"string"', text '"\0\n', [["\"\u0000\n"]] },
    { '"bytes"', "abc", '"YWJj"' },
    { array '"int"', long(-2) .. long(2) .. "\2\4" .. long(1) .. "\6\0", "[1,2,3]" },
    { '{"type":"map","values":"null"}', long(1) .. text "k" .. "\0", '{"k":null}' },
    { DECIMAL, text "\251", '"-0.05"' },
    { logical("fixed", "decimal", ',"name":"F","size":2,"precision":4'), "\1\0", '"256"' },
    { logical("bytes", "big-decimal"), text(text "\125" .. long(3)), '"0.125"' },
    { logical("fixed", "uuid", ',"name":"F","size":16'), ("\171"):rep(16),
      '"abababab-abab-abab-abab-abababababab"' },
    { logical("fixed", "duration", ',"name":"F","size":12'), "\1\0\0\0\2\0\0\0\194\11\0\0",
      '"P1M2DT3.01S"' },
    { logical("int", "date"), long(-1), '"1969-12-31"' },
    { logical("int", "time-millis"), long(1500), '"00:00:01.5"' },
    { logical("long", "timestamp-nanos"), long(1), '"1970-01-01T00:00:00.000000001Z"' },
    { logical("long", "local-timestamp-micros"), long(-1), '"1969-12-31T23:59:59.999999"' },
    { logical("string", "date"), text "kept", '"kept"' },
    { connect("int", "time.Date"), long(-2147472692), '"infinity"' },
    { connect("string", "data.Json"), text '{"a": [1.50]}', '{"a":[1.50]}' },
    { connect("string", "data.Json"), text "__unavailable", '"__unavailable"' },
  } do
    it("of " .. case[1] .. " is " .. case[3], function()
      assert.equal(case[3], codec(case[1]):json("\0\0\0\0\1" .. case[2], 6))
    end)
  end

  it("becomes a Lua table", function()
    local row = codec(record("R", '"boolean"', '["null","int"]', '"bytes"', '"long"', '"float"',
      connect("string", "data.Json")))
    local bytes = "\0\0" .. text "\255" .. "\130\128\128\128\128\128\128\32\205\204\204\61" ..
      text '{"k":["\\u00e9",18446744073709551616,2.5]}'
    assert.same({
      a = false, b = cjson.null, c = "\255", e = 0.1,
      f = { k = { "é", "18446744073709551616", 2.5 } },
      d = rawget(math, "type") and tonumber "9007199254740993" or "9007199254740993",
    }, row:decode(bytes, 1))
    for size = 0, #bytes - 1 do assert_invalid("truncated", row:decode(bytes:sub(1, size), 1)) end
  end)

  it("can be larger than the decoder's buffers", function()
    local word = ("x"):rep(5000)
    local bytes = long(100) .. text(word):rep(100) .. "\0"
    assert.equal("[" .. ('"' .. word .. '"'):rep(100, ",") .. "]",
      codec(array '"string"'):json(bytes))
  end)

  it("is checked for UTF-8 at every position of a string", function()
    local strings = codec '"string"'
    for before = 0, 17 do
      for after = 0, 17 do
        local bytes = text(("a"):rep(before) .. "\128" .. ("a"):rep(after))
        assert_invalid("UTF-8", strings:decode(bytes))
      end
    end
  end)

  it("has at most four items for each byte, beyond 65,536", function()
    local nulls = codec(array '"null"')
    assert.equal(65552, #nulls:decode(long(65552) .. "\0"))
    assert_invalid("too many items", nulls:decode(long(65553) .. "\0"))
  end)

  it("can have a decimal of the largest size", function()
    assert.equal(19727, #codec(DECIMAL):decode(text(("\1"):rep(8192))))
  end)

  for problem, case in pairs {
    ["bytes after its end"] = { '"int"', "\0\0" },
    ["more than 32 bits"] = { '"int"', long(2 ^ 31) },
    ["more than 64 bits"] = { '"long"', ("\255"):rep(10) },
    ["neither 0 nor 1"] = { '"boolean"', "\2" },
    ["length is negative"] = { '"string"', "\1" },
    ["UTF-8 (in the field a)"] = { record("R", '"string"'), text "\255" },
    ["union's branch"] = { '["null"]', "\2" },
    ["wrong size"] = { array '"int"', long(-1) .. long(2) .. "\0\0" },
    ["too many items"] = { array '"null"', long(2 ^ 40) .. "\0" },
    ["levels of nesting"] = { LIST, (text "\1" .. "\2"):rep(100000) },
    ["too many digits"] = { DECIMAL, text(("\1"):rep(9000)) },
    ["too much text"] = {
      array('{"type":"enum","name":"E","symbols":["' .. ("A"):rep(100000) .. '"]}'),
      long(1000) .. ("\0"):rep(1001),
    },
  } do
    it("is rejected: " .. problem, function()
      assert_invalid(problem, codec(case[1]):decode(case[2]))
      assert_invalid(problem, codec(case[1]):json(case[2]))
    end)
  end
end)

describe("an Avro schema", function()
  it("uses the types of its references, also of one that it reaches twice", function()
    local base = { name = "n.Base", schema = { text = record("n.Base", '"int"') } }
    local other = { name = "n.Other", schema = { text = record("n.Other",
      '"Base"'), references = { base } } }
    local top = codec(record("Top", '"n.Other"', '"n.Base"'), { other, base })
    assert.equal('{"a":{"a":{"a":1}},"b":{"a":2}}', top:json "\2\4")
  end)

  it("describes Connect's payload, and converts what Connect cannot describe", function()
    local list = codec(LIST)
    assert.equal('{"a":"AQ==","b":{"a":"0.02","b":null}}', list:connect_json "\2\1\2\2\2\0")
    assert.same({ type = "struct", name = "List", fields = {
      { field = "a", type = "bytes", name = "org.apache.kafka.connect.data.Decimal",
        parameters = { scale = "2" } },
      { field = "b", type = "any", optional = true },
    } }, cjson.decode(list.connect_schema))
    local instant = codec(logical("long", "timestamp-millis"))
    assert.equal('"1970-01-01T00:00:00Z"', instant:connect_json "\0")
    assert.equal('{"type":"string"}', instant.connect_schema)
  end)

  it("is bounded when its types double at each level", function()
    local schema = record("T0", '"null"')
    for i = 1, 30 do schema = record("T" .. i, schema, '"T' .. i - 1 .. '"') end
    local doubling = codec(schema)
    assert.is_true(#doubling.connect_schema < 2 ^ 21)
    assert_invalid("too many items", doubling:decode "")
  end)

  for problem, schema in pairs {
    ["not one JSON value"] = ("["):rep(100000),
    ["Missing is not defined"] = '"Missing"',
    ["R is defined twice"] = record("R", record "R"),
    ["union contains a union"] = '[["int"]]',
    ["size of F"] = '{"type":"fixed","name":"F","size":-1}',
    ["must be an array"] = '{"type":"record","name":"R","fields":{}}',
    ["larger than 4 MiB"] = (" "):rep(5000000) .. '"int"',
    ["more than 100,000"] = "[" .. ('"int"'):rep(100001, ",") .. "]",
  } do
    it("is rejected: " .. problem, function()
      assert_invalid(problem, serde.compile { type = "AVRO", text = schema })
    end)
  end
end)

describe("a JSON Schema value", function()
  local json = assert(serde.compile { type = "JSON", text = "{}" })

  it("keeps its digits and its order", function()
    assert.equal('{"b":1.50,"a":[]}', json:json('\0\0\0\0\1 {"b": 1.50, "a": [ ]}\n', 6))
    assert.same({ b = 1.5, a = { false } }, json:decode '{"b": 1.50, "a": [false]}')
  end)

  it("must be exactly one value", function()
    for _, bytes in ipairs { "", "{} 1", "[1,]", '"\255"', "1\0" } do
      assert_invalid("not one JSON value", json:decode(bytes))
    end
  end)
end)
