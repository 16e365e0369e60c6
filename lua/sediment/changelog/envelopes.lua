-- Takes the payload of a Kafka Connect record out of its envelope or its registry framing, with its
-- compiled schema.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local registry = require "sediment.registry"
local text = require "sediment.changelog.text"
local types = require "sediment.changelog.types"

local must = errors.must

local KEPT = 64

---@class sediment.changelog.schema
---@field id string differs between schemas
---@field plan sediment.changelog.plan
---@field row? sediment.changelog.plan if the payload is an event
---@field is_untyped? boolean it says nothing of the payload
---@field prefix? string of the records that have it in an envelope

local NO_TYPES = types.compile {}
NO_TYPES.unknown[1] = "only Avro schemas name their logical types to Sediment, so the decimals, "
  .. "dates and times of Protobuf and JSON Schema are kept as they came"
local UNTYPED = { id = "untyped", plan = NO_TYPES, row = NO_TYPES, is_untyped = true }

---@class sediment.changelog.envelopes
---@field schemas? table those of the registry
---@field known table<string, sediment.changelog.schema> by text
---@field count integer
---@field last? sediment.changelog.schema
---@field last_text? string
local Envelopes = {}
Envelopes.__index = Envelopes

---@param schemas? table
---@return sediment.changelog.envelopes
function Envelopes.new(schemas)
  return setmetatable({ schemas = schemas, known = {}, count = 0 }, Envelopes)
end

local function row_of(schema)
  local fields = {}
  for _, field in ipairs(type(schema.fields) == "table" and schema.fields or {}) do
    if type(field) == "table" and field.field then fields[field.field] = field end
  end
  local after = (fields.op or fields.before and fields.source) and fields.after
  return after and after.type == "struct" and types.compile(after) or nil
end

--- Returns nil unless the text is an object with a type.
---@param raw? string
---@return sediment.changelog.schema?
function Envelopes:compile(raw)
  if raw == self.last_text or not raw then return raw and self.last end
  local compiled = self.known[raw]
  if not compiled then
    local schema = text.decode(raw)
    if type(schema) ~= "table" or not schema.type then return nil end
    if self.count == KEPT then self.known, self.count = {}, 0 end
    compiled = {
      id = core.digest("", { { value = raw } }), plan = types.compile(schema), row = row_of(schema),
      prefix = '{"schema":' .. raw .. ',"payload":',
    }
    self.known[raw], self.count = compiled, self.count + 1
  end
  self.last, self.last_text = compiled, raw
  return compiled
end

local function open_framed(self, bytes)
  if not self.schemas then text.reject "the record needs a schema registry" end
  local codec, at = errors.must_all(self.schemas:codec(bytes))
  return must(codec:connect_json(bytes, at)), self:compile(codec.connect_schema) or UNTYPED
end

--- Returns the payload's JSON text, and its schema if there is one; nil if it is not JSON.
---@param bytes string
---@return string?, sediment.changelog.schema?
function Envelopes:open(bytes)
  if registry.is_framed(bytes) then return open_framed(self, bytes) end
  -- The schema is most of a record, and rarely changes.
  local last = self.last
  if last and bytes:find(last.prefix, 1, true) == 1 then
    local from = #last.prefix + 1
    if core.json_scan(bytes, from) == #bytes and bytes:byte(-1) == 125 then
      return core.is_utf8(bytes, from) and bytes:sub(from, -2) or nil, last
    end
  end
  if not core.is_utf8(bytes) then return nil end
  local members = core.json_object(bytes)
  if not members then return text.is_valid(bytes) and core.json_minify(bytes) or nil end
  local payload, schema = members.payload, members.schema
  members.payload, members.schema = nil, nil
  local compiled = payload and not next(members) and self:compile(schema)
  if compiled or payload and schema == "null" and not next(members) then
    return payload, compiled or nil
  end
  return bytes:match "^%s*(.*})"
end

return Envelopes
