-- Compiles the descriptors of a .proto file and its imports into a graph of types.
local descriptor = require "sediment.serde.protobuf_descriptor"
local known = require "sediment.serde.protobuf_known"
local program = require "sediment.serde.program"

local protobuf = {}

local reject = program.reject
local REPEATED, OPTIONAL, GROUP = 1, 2, 4 -- See csrc/serde/program.h.
local LABEL_REPEATED, TYPE_GROUP, TYPE_MESSAGE, TYPE_ENUM = 3, 10, 11, 14
local NUMBER_MAX = 2 ^ 29 - 1
local NONE = {}
local UNDEFINED = "the type %s is not defined"
local NOT_REFERENCED = UNDEFINED .. "; set skip.known.types=false in the producer's serializer, so "
  .. "that it registers its imports"

-- By FieldDescriptorProto.Type.
local SCALARS = {
  "double", "float", "long", "uint64", "int", "fixed64", "fixed32", "boolean", "string",
  [12] = "bytes", [13] = "uint32", [15] = "sfixed32", [16] = "sfixed64", [17] = "sint32",
  [18] = "sint64",
}
local KEYS = {
  long = true, uint64 = true, int = true, fixed64 = true, fixed32 = true, boolean = true,
  string = true, uint32 = true, sfixed32 = true, sfixed64 = true, sint32 = true, sint64 = true,
}

---@class sediment.serde.protobuf_compiler
---@field types table<string, table> by full name
---@field builtin table<string, table>
---@field fields table[] those that wait for all types to be declared
---@field members integer

---@param c sediment.serde.protobuf_compiler
---@param scope string
---@param source table
---@return string full_name
local function name_in(c, scope, source)
  c.members = c.members + 1
  if c.members > program.MEMBERS_MAX then reject "it has more than 100,000 definitions" end
  if not (source.name or ""):find "^[A-Za-z_][A-Za-z0-9_]*$" then
    reject("the name '%s' is invalid", source.name or "")
  end
  if #scope + #source.name > 1000 then reject("the name %s is too long", source.name) end
  return scope == "" and source.name or scope .. "." .. source.name
end

--- A type of Google's own package keeps its built-in definition, which has its JSON form.
---@param c sediment.serde.protobuf_compiler
---@param name string
---@param t table
---@return table
local function define(c, name, t)
  if c.types[name] then reject("the type %s is defined twice", name) end
  c.types[name] = name:find "^google%.protobuf%." and c.builtin[name] or t
  return c.types[name]
end

--- Declares what a file or a message contains.
---@param c sediment.serde.protobuf_compiler
---@param source table
---@param scope string
---@param is_proto3 boolean
---@param message? table
---@return sediment.serde.type index for Confluent's message indexes
local function declare(c, source, scope, is_proto3, message)
  local index = { kind = "index", members = { { type = message } } }
  for _, enum in ipairs(source.enums or NONE) do
    local members = {}
    for i, symbol in ipairs(enum.symbols or NONE) do
      members[i] = { name = name_in(c, "", symbol), number = symbol.number or 0 }
    end
    local t = { kind = "enum", scale = is_proto3 and 0 or 1, members = members }
    define(c, name_in(c, scope, enum), t)
  end
  for i, nested in ipairs(source.messages or NONE) do
    local name, is_entry = name_in(c, scope, nested), nested.options and nested.options.map_entry
    local t = { kind = is_entry and "entry" or "message", members = {}, taken = {}, oneofs = {} }
    for _, field in ipairs(nested.fields or NONE) do
      name_in(c, "", field)
      c.fields[#c.fields + 1] = { source = field, scope = name, owner = t, is_proto3 = is_proto3 }
    end
    index.members[i + 1] = { type = declare(c, nested, name, is_proto3, define(c, name, t)) }
  end
  for _, field in ipairs(source.extensions or NONE) do
    field.name, field.oneof_index = "[" .. name_in(c, scope, field) .. "]", nil
    c.fields[#c.fields + 1] = { source = field, scope = scope }
  end
  return index
end

--- protoc writes full names with a leading dot. A registry may keep relative ones.
---@param c sediment.serde.protobuf_compiler
---@param name string
---@param scope string
---@return table?
local function resolve(c, name, scope)
  if name:sub(1, 1) == "." then return c.types[name:sub(2)] or c.builtin[name:sub(2)] end
  if #name > 1000 then return nil end
  while scope ~= "" do
    c.members = c.members + 0.25 -- Deep scopes make this search slow.
    if c.members > 2 * program.MEMBERS_MAX then reject "it has too many relative names" end
    local t = c.types[scope .. "." .. name] or c.builtin[scope .. "." .. name]
    if t then return t end
    scope = scope:match "^(.*)%." or ""
  end
  return c.types[name] or c.builtin[name]
end

---@param t table
---@return boolean
local function is_message(t) return t.members ~= nil and t.kind ~= "enum" end

---@param c sediment.serde.protobuf_compiler
---@param source table
---@param scope string
---@return table
local function type_of(c, source, scope)
  local given = source.type
  if SCALARS[given] then return { kind = SCALARS[given] } end
  local t = resolve(c, source.type_name or "", scope)
  if not t then
    local name = source.type_name or ("of " .. source.name)
    reject(name:find "^%.?google%." and NOT_REFERENCED or UNDEFINED, name)
  end
  ---@cast t table
  local fits = given == TYPE_ENUM
  if is_message(t) then fits = given == TYPE_GROUP or given == TYPE_MESSAGE end
  if given and not fits then reject("the type of the field %s is invalid", source.name) end
  return t
end

---@param c sediment.serde.protobuf_compiler
---@param field table
local function add_field(c, field)
  local source = field.source
  local owner = field.owner or resolve(c, source.extendee or "", field.scope) or NONE
  -- Custom options extend descriptor.proto, which no value uses.
  if not (field.owner or owner.kind == "message" and owner.taken) then return end
  local name, number, oneof = source.name, source.number or 0, source.oneof_index
  if number < 1 or number > NUMBER_MAX then
    reject("the number of the field %s is invalid", name)
  end
  if owner.taken[name] or owner.taken[number] then reject("the field %s is defined twice", name) end
  owner.taken[name], owner.taken[number] = true, true
  local t, flags = type_of(c, source, field.scope), 0
  if source.label == LABEL_REPEATED then
    flags, oneof = REPEATED, nil
  elseif t.kind == "entry" then
    reject("the map %s is not repeated", name)
  elseif oneof or source.proto3_optional or is_message(t) or not field.is_proto3 then
    flags = OPTIONAL
  end
  local position = #owner.members + 1
  if oneof then owner.oneofs[oneof] = owner.oneofs[oneof] or position end
  owner.members[position] = {
    name = name, number = number, type = t, oneof = owner.oneofs[oneof],
    flags = flags + (source.type == TYPE_GROUP and GROUP or 0),
  }
end

--- The decoder relies on the shape of a map's entry.
---@param name string
---@param t table
local function check_entry(name, t)
  local key, value = t.members[1], t.members[2]
  local is_valid = #t.members == 2 and key.number == 1 and value.number == 2 and
    KEYS[key.type.kind] and key.flags % 2 ~= REPEATED and value.flags % 2 ~= REPEATED
  if not is_valid then reject("the map entry %s is invalid", name) end
end

--- Gives Any the messages that it can contain, in a member without a valid field number.
---@param c sediment.serde.protobuf_compiler
local function complete_any(c)
  local messages = {}
  for _, types in ipairs { c.types, c.builtin } do
    for name, t in pairs(types) do
      if is_message(t) then messages[#messages + 1] = { name = name, type = t } end
    end
  end
  local any = c.builtin["google.protobuf.Any"]
  any.members[3] = { number = 0, type = { kind = "index", members = messages } }
end

---@param schemas sediment.serde.schema[] each after its imports
---@return sediment.serde.type index of the last one's messages
function protobuf.compile(schemas)
  local c, index = { types = {}, builtin = known.types(), fields = {}, members = 0 }, nil
  for _, schema in ipairs(schemas) do
    local file = descriptor.read(schema.text)
    index = declare(c, file, file.package or "", file.syntax == "proto3")
  end
  if #index.members == 1 then reject "it has no message" end
  for _, field in ipairs(c.fields) do add_field(c, field) end
  for name, t in pairs(c.types) do
    if t.kind == "entry" then check_entry(name, t) end
  end
  complete_any(c)
  return index
end

return protobuf
