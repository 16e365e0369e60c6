-- For serde.c. An input is a letter for the schema's type, the schema, "@@@" and a value.
package.path = "lua/?.lua;lua/?/init.lua;spec/?.lua"
local core = require "sediment.core"
local serde = require "sediment.serde"
local wire = require "serde.wire"

local TYPES = { A = "AVRO", P = "PROTOBUF" }

local function is_json(text)
  local after, _, expected = core.json_scan(text, 1)
  return core.is_utf8(text) and (after == #text + 1 or not after and expected:find "nesting")
end

local last_source, codec

return function(input)
  local at = input:find("@@@", 1, true)
  if not at then return end
  local source, value = input:sub(1, at - 1), input:sub(at + 3)
  local kind = TYPES[source:sub(1, 1)] or "JSON"
  if source ~= last_source then
    local text = kind == "PROTOBUF" and wire.base64(source:sub(2)) or source:sub(2)
    local compiled, _, code = serde.compile { type = kind, text = text }
    assert(compiled or code == "invalid_record" or code == "unsupported")
    assert(not (compiled and compiled.connect_schema) or is_json(compiled.connect_schema))
    last_source, codec = source, compiled
  end
  if kind == "JSON" then core.json_read(value, false, nil, {}, {}) end
  if not codec then return end
  for _, method in ipairs { "decode", "json", "connect_json" } do
    local result, _, code = codec[method](codec, value, 1)
    assert(result ~= nil or code == "invalid_record")
    assert(result == nil or method == "decode" or is_json(result))
  end
end
