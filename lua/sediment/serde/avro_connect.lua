-- Describes an Avro type as Kafka Connect's JSON converter would, with logical types unconverted.
--
-- A Connect schema is a tree without unions, and has no name for some of Avro's logical types. Such
-- a part is converted by the decoder instead, and is described as "string" or "any".
local core = require "sediment.core"
local quoted = require "sediment.serde.json.quote"

local avro_connect = {}

local TEXT_MAX, DEPTH_MAX = 1024 * 1024, 40
local TYPES = {
  boolean = "boolean", int = "int32", long = "int64", float = "float", double = "double",
  bytes = "bytes", rest = "bytes", string = "string", enum = "string", record = "struct",
  array = "array", map = "map",
}

---@class sediment.serde.connect_writer
---@field parts string[]
---@field size integer
---@field open table<table, boolean?> the types that are being described

---@param w sediment.serde.connect_writer
---@param text string
local function add(w, text)
  w.parts[#w.parts + 1], w.size = text, w.size + #text
end

--- Avro spells bytes and containers in another way, so {} only says that those have a default.
---@param t sediment.serde.avro_type
---@return string
local function default_of(t)
  local value = t.source and t.source["connect.default"]
  if value == nil or type(value) == "userdata" then return "" end
  local is_plain = t.base ~= "bytes" and type(value) ~= "table"
  local text = type(value) == "number" and core.number_text(value) or tostring(value)
  return ',"default":' .. (is_plain and quoted(text) or "{}")
end

---@param t sediment.serde.avro_type
---@return string
local function annotations(t)
  local given, parameters, list = t.source and t.source["connect.parameters"], {}, {}
  for name, value in pairs(type(given) == "table" and given or {}) do
    if type(name) == "string" and type(value) == "string" then parameters[name] = value end
  end
  if t.kind == "decimal" then parameters.scale = ("%d"):format(t.scale) end
  for name, value in pairs(parameters) do list[#list + 1] = quoted(name) .. ":" .. quoted(value) end
  table.sort(list)
  local name = t.connect_name or t.base == "record" and t.name
  return (name and ',"name":' .. quoted(name) or "") ..
    (list[1] and ',"parameters":{' .. table.concat(list, ",") .. "}" or "") .. default_of(t)
end

local describe

--- Only a union of null and one other type is an optional type.
---@param w sediment.serde.connect_writer
---@param t table
---@param depth integer
---@return sediment.serde.type?
local function describe_optional(w, t, depth)
  local first, second = t.members[1], t.members[2]
  if not first or #t.members > 2 then return nil end
  local at = second and first.type.kind == "null" and 2 or 1
  if second and t.members[3 - at].type.kind ~= "null" then return nil end
  local members = { first, second }
  members[at] = { type = describe(w, t.members[at].type, depth) }
  if second then add(w, ',"optional":true') end
  return { kind = "union", members = members }
end

--- Writes the members of the type's schema, without braces.
---@param w sediment.serde.connect_writer
---@param t table
---@param depth integer
---@return sediment.serde.type unconverted
function describe(w, t, depth)
  local is_bounded = not w.open[t] and w.size < TEXT_MAX and depth < DEPTH_MAX
  local optional = is_bounded and t.kind == "union" and describe_optional(w, t, depth)
  if optional then return optional end
  local is_unnamed = t.kind ~= t.base and t.base ~= "record" and not t.connect_name
  if is_unnamed or not (is_bounded and TYPES[t.base]) then
    add(w, is_unnamed and '"type":"string"' or '"type":"any"')
    return t
  end
  t.annotations = t.annotations or annotations(t)
  add(w, '"type":"' .. TYPES[t.base] .. '"' .. t.annotations)
  if t.base == "enum" then return t end
  local members = {}
  if t.base == "record" then
    w.open[t] = true
    add(w, ',"fields":[')
    for i, field in ipairs(t.members) do
      add(w, (i > 1 and ',{"field":' or '{"field":') .. quoted(field.name) .. ",")
      members[i] = { name = field.name, type = describe(w, field.type, depth + 1) }
      add(w, "}")
    end
    add(w, "]")
    w.open[t] = nil
  elseif t.members then
    add(w, t.base == "map" and ',"keys":{"type":"string"},"values":{' or ',"items":{')
    members[1] = { type = describe(w, t.members[1].type, depth + 1) }
    add(w, "}")
  end
  return { kind = t.base, size = t.base == "bytes" and t.size or nil, members = members }
end

---@param root sediment.serde.avro_type
---@return sediment.serde.type unconverted
---@return string schema
function avro_connect.describe(root)
  local w = { parts = {}, size = 0, open = {} }
  local unconverted = describe(w, root, 1)
  return unconverted, "{" .. table.concat(w.parts) .. "}"
end

return avro_connect
