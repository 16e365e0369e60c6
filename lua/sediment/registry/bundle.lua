-- A bundle is a schema together with all the schemas that it references. Its JSON is the registry's
-- own, plus the member `referenced`; see FORMAT.md.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local quote = require "sediment.serde.json.quote"

local bundle = {}

---@class sediment.registry.schema
---@field type string
---@field text string
---@field references { name: string, subject: string, version: integer }[]
---@field id? integer
---@field subject? string it begins with its context, unless that is the default or is unknown
---@field used_for? string TOPIC-key or TOPIC-value, if it was fetched or copied for a topic
---@field version? integer
---@field registry? string
---@field scope? string
---@field referenced? sediment.registry.schema[] only in a bundle

bundle.SIZE_MAX = 8 * 1024 * 1024
local REFERENCED_MAX, DEPTH_MAX, INT32_MAX = 1000, 64, 0x7fffffff

local fail = errors.fail

local function string_of(json)
  return json and json:byte() == 34 and core.json_unquote(json) or nil
end

local function integer_of(json)
  local n = json and json:find "^%d+$" and tonumber(json)
  return n and n <= INT32_MAX and n or nil
end

local function items_of(json)
  local items = {}
  if json == nil or json == "null" then return items end
  return json:byte() == 91 and core.json_scan(json, 1, nil, items) and items or nil
end

local function references_of(json)
  local references = items_of(json)
  for i, item in ipairs(references or {}) do
    local members = core.json_object(item) or {}
    local name, subject = string_of(members.name), string_of(members.subject)
    local version = integer_of(members.version)
    if not (references and name and subject and version) then return nil end
    references[i] = { name = name, subject = subject, version = version }
  end
  return references
end

--- Parses a response of the registry, a line of an import or a saved bundle.
---@param json string
---@param is_nested? boolean
---@return sediment.registry.schema?
function bundle.parse(json, is_nested)
  local members = core.json_object(json) or {}
  local text, references = string_of(members.schema), references_of(members.references)
  local referenced = items_of(not is_nested and members.referenced or nil)
  if not (text and references and referenced) then return nil end
  for i, item in ipairs(referenced) do
    local schema = bundle.parse(item, true)
    if not (schema and schema.subject and schema.version) then return nil end
    referenced[i] = schema
  end
  return {
    type = string_of(members.schemaType) or "AVRO", text = text, references = references,
    id = integer_of(members.id), subject = string_of(members.subject),
    version = integer_of(members.version), registry = string_of(members.registry),
    scope = string_of(members.scope), used_for = string_of(members.usedFor),
    referenced = referenced,
  }
end

--- Whether it is Protobuf as .proto text, which cannot be used, instead of a descriptor.
---@param schema sediment.registry.schema
---@return boolean
function bundle.is_proto_text(schema)
  return schema.type == "PROTOBUF" and not core.from_base64(schema.text)
end

--- Splits ":.CONTEXT:NAME" before the name. The default context is "".
---@param subject? string
---@return string context, string? name
function bundle.split(subject)
  local context, name = (subject or ""):match "^(:%.[^:]*:)(.*)"
  return context ~= ":.:" and context or "", name or subject
end

--- Puts the references that name no context into that of their schema, as the registry does.
---@param schema sediment.registry.schema
---@param subject? string the schema's
function bundle.qualify(schema, subject)
  for _, to in ipairs(schema.references) do
    if not to.subject:find "^:%." then to.subject = bundle.split(subject) .. to.subject end
  end
end

--- The TOPIC-key or TOPIC-value that a bundle is known to describe.
---@param schema sediment.registry.schema
---@return string?
function bundle.owner(schema) return schema.used_for or select(2, bundle.split(schema.subject)) end

--- Identifies a schema as the target of a reference.
---@param reference { subject: string, version: integer }|sediment.registry.schema
---@return string
function bundle.key(reference) return ("%d %s"):format(reference.version, reference.subject) end

local function link(state, schema, depth)
  if depth > DEPTH_MAX then
    fail("unsupported", "its references form a cycle, or nest deeper than %d", DEPTH_MAX)
  end
  if bundle.is_proto_text(schema) then
    fail("unsupported", "it is .proto text; Protobuf needs a descriptor (format=serialized)")
  end
  local linked = { type = schema.type, text = schema.text, references = {} }
  for i, reference in ipairs(schema.references) do
    local key = bundle.key(reference)
    local found = state.found[key]
    if not found then
      found = state.find(reference)
      found.subject, found.version, state.found[key] = reference.subject, reference.version, found
      state.list[#state.list + 1], state.size = found, state.size + #found.text
    end
    if #state.list > REFERENCED_MAX or state.size > bundle.SIZE_MAX then
      fail("unsupported", "it references more than %d schemas or 8 MiB", REFERENCED_MAX)
    end
    state.linked[key] = state.linked[key] or link(state, found, depth + 1)
    linked.references[i] = { name = reference.name, schema = state.linked[key] }
  end
  return linked
end

--- Sets `schema.referenced`, and returns the argument of serde.compile. Raises error objects.
---@param schema sediment.registry.schema
---@param find? fun(reference: table): sediment.registry.schema? for those that it lacks
---@return table
function bundle.resolve(schema, find)
  local own = {}
  for _, other in ipairs(schema.referenced or {}) do own[bundle.key(other)] = other end
  local state = { found = {}, linked = {}, list = {}, size = #schema.text }
  function state.find(reference)
    return own[bundle.key(reference)] or find and find(reference)
      or fail("not_found", "it references version %d of subject %s, which is missing",
        reference.version, check.shown(reference.subject))
  end
  local linked = link(state, schema, 0)
  schema.referenced = state.list
  return linked
end

local function members_of(schema)
  local references = {}
  for i, r in ipairs(schema.references) do
    references[i] = ('{"name":%s,"subject":%s,"version":%d}')
      :format(quote(r.name), quote(r.subject), r.version)
  end
  return ('"schemaType":%s,"schema":%s,"references":[%s]')
    :format(quote(schema.type), quote(schema.text), table.concat(references, ","))
end

---@param schema sediment.registry.schema a bundle with `id`, `registry` and `scope`
---@return string
function bundle.encode(schema)
  local referenced = {}
  for i, other in ipairs(schema.referenced) do
    referenced[i] = ('{"subject":%s,"version":%d,%s}')
      :format(quote(other.subject), other.version, members_of(other))
  end
  local subjects = (schema.subject and ',"subject":' .. quote(schema.subject) or "")
    .. (schema.used_for and ',"usedFor":' .. quote(schema.used_for) or "")
  return ('{"id":%d,"registry":%s,"scope":%s%s,%s,"referenced":[%s]}'):format(schema.id,
    quote(schema.registry), quote(schema.scope), subjects, members_of(schema),
    table.concat(referenced, ","))
end

local function same_text(a, b)
  if a.type ~= b.type then return false end
  if a.text == b.text then return true end
  return core.json_object(a.text) ~= nil and core.json_object(b.text) ~= nil
    and core.json_minify(a.text) == core.json_minify(b.text)
end

--- Whether two bundles have the same schemas, apart from white space in JSON.
---@param a sediment.registry.schema
---@param b sediment.registry.schema
---@return boolean
function bundle.same(a, b)
  if not same_text(a, b) or #a.referenced ~= #b.referenced then return false end
  for i, other in ipairs(a.referenced) do
    if not same_text(other, b.referenced[i]) then return false end
  end
  return true
end

--- Whether a bundle must not be saved beside an earlier one with the same id.
---@param new sediment.registry.schema
---@param old sediment.registry.schema
---@return boolean
function bundle.conflicts(new, old)
  if bundle.same(new, old) then return false end
  if (new.used_for or old.used_for) and bundle.owner(new) == bundle.owner(old) then return true end
  if bundle.split(new.subject) ~= bundle.split(old.subject) then return false end
  -- Older registries do not say in which context they have found a topic's schema.
  return not (new.used_for and new.registry == old.registry)
end

return bundle
