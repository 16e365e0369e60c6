-- Reads a FileDescriptorProto with the Protobuf decoder itself, and the part of descriptor.proto
-- that affects decoding.
local core = require "sediment.core"
local program = require "sediment.serde.program"

local descriptor = {}

local REPEATED, OPTIONAL = 1, 2

local MESSAGES = {
  File = "1 string name, 2 string package, 4 Message[] messages, 5 Enum[] enums, " ..
    "7 Field[] extensions, 12 string syntax",
  Message = "1 string name, 2 Field[] fields, 3 Message[] messages, 4 Enum[] enums, " ..
    "6 Field[] extensions, 7 Options options",
  Options = "7 boolean map_entry",
  Field = "1 string name, 2 string extendee, 3 int number, 4 int label, 5 int type, " ..
    "6 string type_name, 9 int oneof_index, 17 boolean proto3_optional",
  Enum = "1 string name, 2 Symbol[] symbols",
  Symbol = "1 string name, 2 int number",
}

local types = {}
for name in pairs(MESSAGES) do types[name] = { kind = "message", members = {} } end
for name, text in pairs(MESSAGES) do
  for number, kind, brackets, field in text:gmatch "(%d+) (%a+)(%[?%]?) ([%w_]+)" do
    table.insert(types[name].members, {
      name = field, number = tonumber(number), type = types[kind] or { kind = kind },
      flags = brackets ~= "" and REPEATED or OPTIONAL,
    })
  end
end

local file_index = { kind = "index", members = { { type = types.File } } }
local run = program.load { { kind = "index", members = { {}, { type = file_index } } } }

---@param text string base64
---@return table file
function descriptor.read(text)
  local bytes = core.from_base64(text)
  if not bytes then
    program.reject("it is not a descriptor in base64; the registry must support %s",
      "format=serialized", "unsupported")
  end
  local file, problem = run("\0" .. bytes, 1, 0, 0)
  if not file then program.reject("its descriptor is invalid: %s", problem) end
  if (file.syntax or "") ~= "" and file.syntax ~= "proto2" and file.syntax ~= "proto3" then
    program.reject("only proto2 and proto3 are supported, not %s", file.syntax, "unsupported")
  end
  return file
end

return descriptor
