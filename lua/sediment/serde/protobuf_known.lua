-- The messages that a registry does not list as references, since its clients have them built in.
-- csrc/serde/protobuf_known.c relies on the order of the fields.
local known = {}

local REPEATED, OPTIONAL = 1, 2

-- The kind, and the type and name of each field. Fields are numbered from 1.
local MESSAGES = {
  ["google.protobuf.Any"] = "any: string type_url, bytes value",
  ["google.protobuf.Duration"] = "duration: long seconds, int nanos",
  ["google.protobuf.Empty"] = "message:",
  ["google.protobuf.FieldMask"] = "field_mask: string[] paths",
  ["google.protobuf.Timestamp"] = "timestamp: long seconds, int nanos",
  ["google.protobuf.Struct"] = "wrapper: Struct.FieldsEntry[] fields",
  ["google.protobuf.Struct.FieldsEntry"] = "entry: string key, Value value",
  ["google.protobuf.ListValue"] = "wrapper: Value[] values",
  ["google.protobuf.Value"] = "value: null null_value, double number_value, " ..
    "string string_value, boolean bool_value, Struct struct_value, ListValue list_value",
  ["google.protobuf.BoolValue"] = "wrapper: boolean value",
  ["google.protobuf.BytesValue"] = "wrapper: bytes value",
  ["google.protobuf.DoubleValue"] = "wrapper: double value",
  ["google.protobuf.FloatValue"] = "wrapper: float value",
  ["google.protobuf.Int32Value"] = "wrapper: int value",
  ["google.protobuf.Int64Value"] = "wrapper: long value",
  ["google.protobuf.StringValue"] = "wrapper: string value",
  ["google.protobuf.UInt32Value"] = "wrapper: uint32 value",
  ["google.protobuf.UInt64Value"] = "wrapper: uint64 value",
  ["google.type.Date"] = "message: int year, int month, int day",
  ["google.type.Decimal"] = "message: string value",
  ["google.type.LatLng"] = "message: double latitude, double longitude",
  ["google.type.Money"] = "message: string currency_code, long units, int nanos",
  ["google.type.TimeOfDay"] = "message: int hours, int minutes, int seconds, int nanos",
  ["confluent.type.Decimal"] = "message: bytes value, uint32 precision, int scale",
}

--- Creates the types anew, since a compiler adds to them.
---@return table<string, sediment.serde.type> by full name
function known.types()
  local types = { ["google.protobuf.NullValue"] = { kind = "null" } }
  for name, text in pairs(MESSAGES) do
    types[name] = { kind = text:match "^[%w_]+", members = {} }
  end
  for name, text in pairs(MESSAGES) do
    local t = types[name]
    for kind, brackets, field in text:gmatch " ([%w.]+)(%[?%]?) ([%w_]+)" do
      local message = types["google.protobuf." .. kind]
      t.members[#t.members + 1] = {
        name = field, number = #t.members + 1, type = message or { kind = kind },
        flags = brackets ~= "" and REPEATED or message and OPTIONAL or 0,
        oneof = t.kind == "value" and 1 or nil,
      }
    end
  end
  return types
end

return known
