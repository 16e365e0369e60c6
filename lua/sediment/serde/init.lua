-- Decodes the values of a schema registry: Avro, Protobuf and JSON Schema.
local avro = require "sediment.serde.avro"
local avro_connect = require "sediment.serde.avro_connect"
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"
local program = require "sediment.serde.program"
local protobuf = require "sediment.serde.protobuf"

local serde = {}

local TEXT_MAX, SCHEMAS_MAX = 4 * 1024 * 1024, 1000
local AS_LUA, AS_JSON, AS_FULL_JSON = 0, 1, 2 -- See csrc/lua/serde/decoder.c.
local TITLES = { AVRO = "Avro", PROTOBUF = "Protobuf", JSON = "JSON" }
local IMPORT = "; if the registry's descriptor is incomplete, as Karapace's is for a map field, "
  .. "save protoc's with `sediment schemas --import FILE --registry URL`, and restart"

---@class sediment.serde.schema
---@field type? "AVRO"|"PROTOBUF"|"JSON" "AVRO" by default, as in the registry
---@field text string for Protobuf, a FileDescriptorProto in base64
---@field references? { name: string, schema: sediment.serde.schema }[]

--- `at` is the position after the registry's five bytes of framing. The methods return their
--- result, or nil, a message and "invalid_record".
---@class sediment.serde.codec
---@field type "AVRO"|"PROTOBUF"|"JSON"
---@field connect_schema? string for Avro, the JSON schema of `connect_json`
---@field package run sediment.serde.run
---@field package connect_root integer
local Codec = {}
Codec.__index = Codec

---@param codec sediment.serde.codec
---@param problem? string
---@param field? string
---@return nil, string, string
local function failure(codec, problem, field)
  local place = field and " (in the field " .. field:sub(1, 200) .. ")" or ""
  return nil, ("invalid %s value: %s%s"):format(TITLES[codec.type], problem, place),
    "invalid_record"
end

---@param places any[] a table, a key and a note for each; see note_place in decoder.c
local function mark_numbers(places)
  local by_table, spelled = {}, {}
  for i = 1, #places, 3 do
    local t, key, note = places[i], places[i + 1], places[i + 2]
    if note == true then
      by_table[t] = by_table[t] or {}
      by_table[t][key] = t[key]
    else
      marks.set_spelling(t, key, note)
      spelled[t] = true
    end
  end
  for t, digits in pairs(by_table) do marks.set_digits(t, digits) end
  for t in pairs(spelled) do long_decimals.note(t) end
end

---@param bytes string
---@param at? integer
---@return any value, string? message, string? code
function Codec:decode(bytes, at)
  local value, detail, field = self.run(bytes, at or 1, 0, AS_LUA)
  if value == nil then return failure(self, detail, field) end
  if detail then mark_numbers(detail) end
  return value
end

---@param bytes string
---@param at? integer
---@return string? text, string? message, string? code
function Codec:json(bytes, at)
  local text, problem, field = self.run(bytes, at or 1, 0, AS_JSON)
  if text then return text end
  return failure(self, problem, field)
end

--- The payload that Connect's JSON converter would write. It has every field.
---@param bytes string
---@param at? integer
---@return string? text, string? message, string? code
function Codec:connect_json(bytes, at)
  local text, problem, field = self.run(bytes, at or 1, self.connect_root, AS_FULL_JSON)
  if text then return text end
  return failure(self, problem, field)
end

--- Lists each distinct schema once, after those that it refers to.
---@param root sediment.serde.schema
---@return sediment.serde.schema[]
local function with_references(root)
  local list, seen, size, count = {}, {}, 0, 0
  local function visit(schema, depth)
    if type(schema.text) ~= "string" then program.reject "it has no text" end
    if seen[schema.text] then return end
    seen[schema.text], size, count = true, size + #schema.text, count + 1
    if size > TEXT_MAX then program.reject "with its references, it is larger than 4 MiB" end
    if count > SCHEMAS_MAX or depth > program.DEPTH_MAX then
      program.reject "it has too many references"
    end
    for _, reference in ipairs(schema.references or {}) do visit(reference.schema, depth + 1) end
    list[#list + 1] = schema
  end
  visit(root, 1)
  return list
end

---@param schema sediment.serde.schema
---@param kind string
---@return sediment.serde.codec
local function compile(schema, kind)
  local codec, roots = { type = kind, connect_root = 0 }, { { kind = "json" } }
  if kind == "AVRO" then
    local root = avro.compile(with_references(schema))
    local unconverted, text = avro_connect.describe(root)
    roots[1], codec.connect_schema = root, text
    if unconverted ~= root then roots[2], codec.connect_root = unconverted, 1 end
  elseif kind == "PROTOBUF" then
    roots[1] = protobuf.compile(with_references(schema))
  end
  codec.run = program.load(roots, marks.cjson_array_meta() or marks.array_meta)
  return setmetatable(codec, Codec)
end

---@param schema sediment.serde.schema
---@return sediment.serde.codec? codec
---@return string? message
---@return string? code "invalid_record" or "unsupported"
function serde.compile(schema)
  local kind = schema.type or "AVRO"
  if not TITLES[kind] then
    return nil, ("the schema type %s is not supported"):format(tostring(kind)), "unsupported"
  end
  local ok, result = pcall(compile, schema, kind)
  if ok then return result end
  local rejection = result --[[@as any]]
  if type(rejection) ~= "table" or not rejection.problem then error(rejection, 0) end
  local remedy = kind == "PROTOBUF" and rejection.code == "invalid_record" and IMPORT or ""
  return nil, ("cannot use the %s schema: %s%s"):format(TITLES[kind], rejection.problem, remedy),
    rejection.code
end

return serde
