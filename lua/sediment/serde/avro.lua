-- Compiles an Avro schema and its references into a graph of types.
local logical = require "sediment.serde.avro_logical"
local program = require "sediment.serde.program"

local avro = {}

local reject = program.reject
local ARRAY = {}
local parse_json = program.load({ { kind = "json" } }, ARRAY)
local PRIMITIVES = {
  null = true, boolean = true, int = true, long = true, float = true, double = true, bytes = true,
  string = true,
}

---@class sediment.serde.avro_type: sediment.serde.type
---@field base string its kind without the logical type
---@field name? string the full name of a named type
---@field source? table its JSON object
---@field connect_name? string Connect's or Debezium's name of its logical type

---@class sediment.serde.avro_compiler
---@field named table<string, sediment.serde.avro_type>
---@field members integer

local function is_array(value) return type(value) == "table" and getmetatable(value) == ARRAY end

local function is_object(value) return type(value) == "table" and getmetatable(value) == nil end

--- Several records in a union may have the same fields, so each is wrapped in its name.
---@param branches table[]
---@return table[] branches
local function with_names(branches)
  local records = {}
  for _, branch in ipairs(branches) do
    records[#records + 1] = branch.type.kind == "record" and branch or nil
  end
  for _, branch in ipairs(records[2] and records or {}) do
    local field = { name = branch.type.name, type = branch.type }
    branch.type = { kind = "record", base = "record", members = { field } }
  end
  return branches
end

local compile

---@param c sediment.serde.avro_compiler
---@param list any
---@param what string
---@return any[]
local function counted(c, list, what)
  if not is_array(list) then reject("%s must be an array", what) end
  c.members = c.members + #list
  if c.members > program.MEMBERS_MAX then reject "it has more than 100,000 fields and symbols" end
  return list
end

--- Registers a named type before its fields are compiled, since they may refer to it.
---@param c sediment.serde.avro_compiler
---@param t sediment.serde.avro_type
---@param source table
---@param namespace string
---@return string namespace of its fields
local function define(c, t, source, namespace)
  local name = source.name
  if type(name) ~= "string" or name == "" then reject("a type %s has no name", t.base) end
  if type(source.namespace) == "string" then namespace = source.namespace end
  if #name + #namespace > 1000 then reject("the name %s is too long", name) end
  if not name:find(".", 1, true) and namespace ~= "" then name = namespace .. "." .. name end
  t.name = name:gsub("^%.", "")
  if c.named[t.name] then reject("the type %s is defined twice", t.name) end
  c.named[t.name] = t
  return name:match "^(.*)%." or ""
end

---@type table<string, fun(c: table, t: table, source: table, namespace: string, depth: integer)>
local COMPLEX = {}

function COMPLEX.record(c, t, source, namespace, depth)
  namespace = define(c, t, source, namespace)
  local seen = {}
  t.kind, t.base, t.members = "record", "record", {}
  for i, field in ipairs(counted(c, source.fields, "the fields of a record")) do
    local name = is_object(field) and field.name ---@type any
    if type(name) ~= "string" then reject("a field of %s has no name", t.name) end
    if seen[name] then reject("the field %s is defined twice", name) end
    seen[name] = true
    t.members[i] = { name = name, type = compile(c, field.type, namespace, depth) }
  end
end

COMPLEX.error = COMPLEX.record

function COMPLEX.enum(c, t, source, namespace)
  define(c, t, source, namespace)
  t.members = {}
  for i, symbol in ipairs(counted(c, source.symbols, "the symbols of an enum")) do
    if type(symbol) ~= "string" then reject("a symbol of %s is not a string", t.name) end
    t.members[i] = { name = symbol }
  end
end

function COMPLEX.fixed(c, t, source, namespace)
  define(c, t, source, namespace)
  t.kind, t.base, t.size = "bytes", "bytes", logical.natural(source.size)
  if not t.size then reject("the size of %s is invalid", t.name) end
end

function COMPLEX.array(c, t, source, namespace, depth)
  t.members = { { type = compile(c, source.items, namespace, depth) } }
end

function COMPLEX.map(c, t, source, namespace, depth)
  t.members = { { type = compile(c, source.values, namespace, depth) } }
end

---@param c sediment.serde.avro_compiler
---@param name any
---@param namespace string
---@return sediment.serde.avro_type
local function find(c, name, namespace)
  if type(name) ~= "string" then reject "a type is missing, or is not a name, object or array" end
  if PRIMITIVES[name] then return { kind = name, base = name } end
  local t = not name:find(".", 1, true) and c.named[namespace .. "." .. name]
  t = t or c.named[name:gsub("^%.", "")]
  if not t then reject("the type %s is not defined", name) end
  return t
end

---@param c sediment.serde.avro_compiler
---@param source any
---@param namespace string
---@param depth integer
---@return sediment.serde.avro_type
function compile(c, source, namespace, depth)
  if depth > program.DEPTH_MAX then reject "it has more than 100 levels of nesting" end
  if is_array(source) then
    local members = {}
    for i, branch in ipairs(counted(c, source, "a union")) do
      members[i] = { type = compile(c, branch, namespace, depth + 1) }
      if members[i].type.kind == "union" then reject "a union contains a union" end
    end
    return { kind = "union", base = "union", members = with_names(members) }
  end
  if not is_object(source) then return find(c, source, namespace) end
  local kind = source.type
  if not (PRIMITIVES[kind] or COMPLEX[kind]) then return compile(c, kind, namespace, depth + 1) end
  local t = { kind = kind, base = kind, source = source }
  if COMPLEX[kind] then COMPLEX[kind](c, t, source, namespace, depth + 1) end
  logical.apply(t, source)
  return t
end

---@param schemas sediment.serde.schema[] each after those that it refers to
---@return sediment.serde.avro_type the last one's
function avro.compile(schemas)
  local c, root = { named = {}, members = 0 }, nil
  for _, schema in ipairs(schemas) do
    local source, problem = parse_json(schema.text, 1, 0, 0)
    if source == nil then reject("%s", problem) end
    root = compile(c, source, "", 1)
  end
  -- Confluent's serializers write a value of the schema "bytes" without its length.
  if root.kind == "bytes" and not root.size then root.kind, root.base = "rest", "rest" end
  return root
end

return avro
