-- The logical types of Connect and Debezium as JSON, and keys in their plain form.
local Connector = require "changelog.connector"
local Reader = require "sediment.changelog.reader"
local errors = require "sediment.base.errors"

local CONNECT, DATA, TIME = "org.apache.kafka.connect.data.", "io.debezium.data.",
  "io.debezium.time."
local field = Connector.field

local function convert(its_field, raw)
  local connector = Connector.new()
  connector.fields = { its_field }
  local change = Reader.new():change(connector:value("c", '{"x":' .. raw .. "}"))
  return change.row:match '^{"x":(.*)}$', change
end

local function decimal(scale)
  return field("x", "bytes", CONNECT .. "Decimal", ('{"scale":"%d"}'):format(scale))
end

local function named(name, parameters) return field("x", "int64", name, parameters) end

describe("a changelog's column", function()
  for _, case in ipairs {
    { decimal(2), '"AeJA"', '"1234.56"' },
    { decimal(2), '"+w=="', '"-0.05"' },
    { decimal(2), '"AA=="', '"0.00"' },
    { decimal(0), '"gA=="', '"-128"' },
    { decimal(-2), '"DA=="', '"1200"' },
    { decimal(0), '"gAAAAAAAAAAAAAAAAAAAAA=="', '"-170141183460469231731687303715884105728"' },
    { decimal(9), '"O5rKAA=="', '"1.000000000"' },
    { decimal(2), "1234.50", '"1234.50"' },
    { decimal(8), "1.5E-7", '"0.00000015"' },
    { decimal(2), "null", "null" },
    { named(DATA .. "VariableScaleDecimal"), '{"scale":3,"value":"fQ=="}', '"0.125"' },
    { named(TIME .. "Date"), "19782", '"2024-02-29"' },
    { named(CONNECT .. "Date"), "-719162", '"0001-01-01"' },
    { named(TIME .. "Date"), "2932897", '"+10000-01-01"' },
    { named(TIME .. "Time"), "86399999", '"23:59:59.999"' },
    { named(TIME .. "MicroTime"), "-3020399000000", '"-838:59:59"' },
    { named(TIME .. "NanoTime"), "1", '"00:00:00.000000001"' },
    { named(TIME .. "Timestamp"), "-1", '"1969-12-31T23:59:59.999"' },
    { named(TIME .. "MicroTimestamp"), "253402300799999999", '"9999-12-31T23:59:59.999999"' },
    { named(TIME .. "Timestamp"), "-9223372036832400", '"-infinity"' },
    { named(TIME .. "MicroTimestamp"), "9223372036825200000", '"infinity"' },
    { named(TIME .. "NanoTimestamp"), "1709366400500000001", '"2024-03-02T08:00:00.500000001"' },
    { named(TIME .. "ZonedTimestamp"), '"2024-03-01T09:20:30Z"', '"2024-03-01T09:20:30Z"' },
    { named(DATA .. "Json"), [["{\"n\": [9007199254740993, \"a b\"]}"]],
      '{"n":[9007199254740993,"a b"]}' },
    { named(DATA .. "Bits", '{"length":"10"}'), '"BQE="', '"0100000101"' },
    { field("x", "int64"), "-9223372036854775808", "-9223372036854775808" },
    { '{"type":"array","items":' .. decimal(1) .. ',"field":"x"}', '["Dw==",null]',
      '["1.5",null]' },
  } do
    it(("converts %s to %s"):format(case[2], case[3]), function()
      assert.equal(case[3], (convert(case[1], case[2])))
    end)
  end

  it("keeps an unknown type, and names it", function()
    local value, change = convert(named "com.example.Money", "5")
    assert.equal("5", value)
    assert.matches("'x' has the type com.example.Money", change.plan.unknown[1])
  end)

  it("is rejected if it contradicts its schema", function()
    for _, case in ipairs {
      { decimal(2), '"not base64"' }, { decimal(2), '""' }, { decimal(10 ^ 6), '"AA=="' },
      { decimal(0), '"' .. ("AAAA"):rep(10 ^ 5) .. '"' }, { named(TIME .. "Date"), "1.5" },
      { named(TIME .. "Date"), "4294967296" }, { named(DATA .. "Json"), '"{"' },
    } do
      assert.equal("invalid_record", select(3, errors.catch(convert, case[1], case[2])))
    end
  end)

  it("is unavailable in each of the placeholder's forms", function()
    local word = "__debezium_unavailable_value"
    for _, raw in ipairs {
      '"' .. word .. '"', '"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="', '["' .. word .. '"]',
      "[" .. table.concat({ word:byte(1, -1) }, ",") .. "]",
    } do
      assert.same({ "x" }, select(2, convert(named(DATA .. "Json"), raw)).unavailable)
    end
  end)
end)

describe("a custom placeholder", function()
  -- The UUIDs are from Python's hashlib.
  for setting, forms in pairs {
    ["n/a"] = {
      '"n\\/a"', '[ "n/a" ]', '"bi9h"', '"6e2f61"', "[110,47,97]", '{"n/a":"n/a"}',
      '"{\\"n/a\\":\\"n/a\\"}"', '["274b6819-2b05-3e26-8f12-8ff63bfcd4a4"]',
    },
    ["hex:1ffbffe282"] = {
      '"\\u001F\\uFFFD\\uFFFD\\uFFFD"', '"H/v/4oI="', '"H_v_4oI="', "[31,-5,-1,-30,-126]",
    },
    [("x"):rep(500)] = { '"' .. ("x"):rep(500) .. '"', '["86c489df-a7e7-3a48-ba06-b1860805b086"]' },
  } do
    it("is found in each of its forms: " .. setting:sub(1, 20), function()
      local connector, reader = Connector.new(), Reader.new { placeholder = setting }
      local function found(op, raw)
        return reader:change(connector:value(op, Connector.row(1, "Ana", raw))).unavailable
      end
      for _, raw in ipairs(forms) do
        assert.same({ "bio" }, found("u", raw), raw)
        assert.is_nil(found("r", raw))
      end
      assert.is_nil(found("u", Connector.PLACEHOLDER))
    end)
  end
end)

describe("a changelog's key", function()
  it("is its column's text, or an object of several", function()
    local connector, reader = Connector.new(), Reader.new()
    connector.key_fields = { decimal(0), field("day", "int32", TIME .. "Date") }
    assert.equal('{"x":"1001","day":"1970-01-02"}',
      (reader:key(connector:key '{"x":"A+k=","day":1}')))
    assert.equal("1001", (reader:key(connector:key '{"x":"A+k="}')))
    for bytes, key in pairs {
      ['{"id":9007199254740993}'] = "9007199254740993", ['{"id":"B\\u00f6"}'] = "Bö",
      ['"a"'] = "a", ["7"] = "7", ["plain text"] = "plain text",
    } do
      assert.equal(key, (reader:key(bytes)))
    end
    for _, bytes in ipairs { '{"id":null}', "{}", "null", '{"id":', "\255", "\0\0\0\0\1\2" } do
      assert.equal("invalid_record", select(3, errors.catch(reader.key, reader, bytes)))
    end
  end)
end)
