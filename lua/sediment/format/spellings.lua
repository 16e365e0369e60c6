-- Compares the stored keys of the formats connect and registry, which map several of them to one
-- text. Compaction keeps those apart, and they may even be of different records.
local lazy = require "sediment.base.lazy"

local keys = lazy.require "sediment.changelog.keys"

local TYPES = "keys of the types %s and %s count as one key if their values are equal"

---@class sediment.format.spellings
---@field shape? string of the last key
---@field first? { name: string?, fields: string } the type of the first key that is a record
---@field has_several? boolean
---@field conflict? string set once the keys have two types
local Spellings = {}
Spellings.__index = Spellings

Spellings.PURGED = "the keys have several schemas, and compaction may have removed tombstones, so "
  .. "a deleted row can reappear under its older key"

---@return sediment.format.spellings
function Spellings.new() return setmetatable({}, Spellings) end

local function type_of(parts)
  local name, names = parts.schema and parts.schema.plan.schema.name, {}
  for i, field in ipairs(parts.names) do names[i] = field end
  table.sort(names)
  return { name = type(name) == "string" and name or nil, fields = table.concat(names, ", ") }
end

local function shown(t) return ("%s(%s)"):format(t.name or "", t.fields) end

--- Returns the text of a key, or raises an error object.
---@param of sediment.format
---@param bytes string
---@return string
function Spellings:add(of, bytes)
  local text, parts = assert(of.parts)(bytes)
  -- Without a schema, a null field must not count as another spelling.
  local has_schema = bytes:byte() == 0 or parts and parts.schema
  local shape = (has_schema and keys.shape(bytes, parts) or "") .. (parts and parts.names[1] or "")
  if shape == self.shape then return text end
  self.has_several, self.shape = self.shape ~= nil, shape
  if not parts then return text end
  local own = type_of(parts)
  local first = self.first or own
  if own.fields ~= first.fields or own.name and first.name and own.name ~= first.name then
    self.conflict = self.conflict or TYPES:format(shown(first), shown(own))
  end
  self.first = first
  return text
end

return Spellings
