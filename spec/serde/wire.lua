-- Writes Avro and Protobuf by hand, for specs and benchmarks.
local wire = {}

local ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
local TYPES = {
  double = 1, float = 2, int64 = 3, uint64 = 4, int32 = 5, fixed64 = 6, fixed32 = 7, bool = 8,
  string = 9, bytes = 12, uint32 = 13, sfixed32 = 15, sfixed64 = 16, sint32 = 17, sint64 = 18,
}

function wire.varint(n)
  if n < 128 then return string.char(n) end
  return string.char(n % 128 + 128) .. wire.varint(math.floor(n / 128))
end

function wire.long(n) return wire.varint(n < 0 and -2 * n - 1 or 2 * n) end

function wire.string(text) return wire.long(#text) .. text end

--- The bytes of a positive double.
function wire.double(n)
  local exponent, bytes = 0, {}
  while n >= 2 do n, exponent = n / 2, exponent + 1 end
  while n < 1 do n, exponent = n * 2, exponent - 1 end
  local fraction = (n - 1) * 2 ^ 52
  for i = 1, 6 do bytes[i], fraction = string.char(fraction % 256), math.floor(fraction / 256) end
  local top = (exponent + 1023) * 16 + fraction
  return table.concat(bytes) .. string.char(top % 256, math.floor(top / 256))
end

--- A Protobuf field: a number is a varint, and a string has its length.
function wire.field(number, value)
  if type(value) == "number" then return wire.varint(number * 8) .. wire.varint(value) end
  return wire.varint(number * 8 + 2) .. wire.varint(#value) .. value
end

function wire.base64(bytes)
  return (bytes:gsub("..?.?", function(group)
    local a, b, c = group:byte(1, 3)
    local n, digits = a * 65536 + (b or 0) * 256 + (c or 0), ""
    for i = 0, 3 do
      local at = math.floor(n / 64 ^ (3 - i)) % 64 + 1
      digits = digits .. (i <= #group and ALPHABET:sub(at, at) or "=")
    end
    return digits
  end))
end

local field = wire.field

--- A DescriptorProto. A field is "TYPE NAME NUMBER", which "repeated", "oneof", "optional" or
--- "group" may follow. `more` has further bytes of the descriptor.
function wire.message(name, fields, more)
  local parts = { field(1, name) }
  for _, text in ipairs(fields) do
    local kind, field_name, number, mode = text:match "^(%S+) (%S+) (%d+) ?(%a*)$"
    parts[#parts + 1] = field(2, field(1, field_name) .. field(3, tonumber(number)) ..
      field(4, mode == "repeated" and 3 or 1) ..
      (TYPES[kind] and field(5, TYPES[kind]) or field(6, kind)) ..
      (mode == "optional" and field(17, 1) or "") ..
      (mode == "oneof" and field(9, 0) or mode == "group" and field(5, 10) or ""))
  end
  return table.concat(parts) .. (more or "")
end

--- The nested message of a map, for `more`.
function wire.entry(name, key, value)
  return field(3,
    wire.message(name, { key .. " key 1", value .. " value 2" }, field(7, field(7, 1))))
end

--- The schema of a file in the package "demo".
function wire.file(syntax, messages, more)
  local parts = { field(2, "demo"), field(12, syntax), more or "" }
  for _, message in ipairs(messages) do parts[#parts + 1] = field(4, message) end
  return { type = "PROTOBUF", text = wire.base64(table.concat(parts)) }
end

return wire
