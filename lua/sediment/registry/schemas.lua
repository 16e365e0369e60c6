-- Finds the schema of a framed key or value.
--
-- A record names only an id, which means something else in each registry. So an id that two
-- registries define differently is an error, unless the program has said which one it reads: with
-- the option `name`, or by giving a mirror a registry for its source.
local Saved = require "sediment.registry.saved"
local bundle = require "sediment.registry.bundle"
local check = require "sediment.base.check"
local client = require "sediment.registry.client"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local serde = require "sediment.serde"

---@class sediment.registry.schemas
---@field endpoint? sediment.registry.endpoint
---@field is_mirror boolean it reads another store, so this one's readers ignore its schemas
---@field saved sediment.registry.saved
---@field chosen table<integer, sediment.registry.schema>
---@field codecs table<integer, table> the results of serde.compile
---@field unknown table<integer, string> the messages for ids that the registry did not know
---@field unknown_until integer
---@field trusted table<integer, number> until when each chosen schema needs no confirmation
---@field offline_until number none does, after the registry has failed to respond
---@field has_warned? boolean of the current outage
local Schemas = {}
Schemas.__index = Schemas

local FRAME_SIZE, UNKNOWN_MS = 5, 5000
local TRUSTED_MS = 60000
local NOT_FRAMED = "not in the schema registry's framing: a zero byte and a 4-byte schema id"
  .. " (an id in a header is not supported)"
local NOT_SAVED = "schema %d is not saved; pass the option registry (--registry URL), or import it "
  .. "with `sediment schemas --import`"
local CONFLICT = "schema %d of %s differs from schema %d of %s, and records do not name their "
  .. "registry; use a store for each registry, or choose one with registry.name"
local REUSED = "schema %d of %s differs from the saved one, so the registry has reused its ids; "
  .. "for the records that were written since, give it a new registry.name"
local NOT_COMPARED = "sediment: warning: saved schema %d could not be compared with %s (%s); saved "
  .. "schemas are used meanwhile, and are wrong if the registry has reused their ids"
--- Returns the schema id of framed bytes.
---@param bytes any
---@return integer?
function Schemas.id_of(bytes)
  if type(bytes) ~= "string" then return nil end
  local magic, a, b, c, d = bytes:byte(1, FRAME_SIZE)
  return magic == 0 and d and a < 128 and ((a * 256 + b) * 256 + c) * 256 + d or nil
end

---@param endpoint? sediment.registry.endpoint
---@param locate fun(): sediment.registry.place
---@param is_mirror boolean
---@return sediment.registry.schemas
function Schemas.new(endpoint, locate, is_mirror)
  return setmetatable({
    endpoint = endpoint, is_mirror = is_mirror, saved = Saved.new(locate), chosen = {}, codecs = {},
    unknown = {}, unknown_until = 0, trusted = {}, offline_until = 0,
  }, Schemas)
end

local function scope_of(self) return self.is_mirror and "mirror" or self.saved.locate().scope end

-- The saved bundles of an id that could describe this reader's records.
local function candidates(self, id)
  local scope, endpoint, list = self.saved.locate().scope, self.endpoint, {}
  local only = endpoint and (endpoint.is_named or self.is_mirror) and endpoint.name
  for _, schema in pairs(self.saved.by_id[id] or {}) do
    local is_visible = schema.scope == scope or self.is_mirror and schema.scope == "mirror"
    if is_visible and (not only or schema.registry == only) then list[#list + 1] = schema end
  end
  return list
end

local function check_agreement(schema, others)
  for _, other in ipairs(others) do
    if not bundle.same(schema, other) then
      errors.fail("exists", CONFLICT:format(schema.id, schema.registry, other.id, other.registry))
    end
  end
end

-- Another registry's schema is not trusted until the configured one has confirmed it.
---@return any schema false if none is saved
local function find(self, id)
  self.saved:refresh()
  local list = candidates(self, id)
  for _, schema in ipairs(list) do
    if not self.endpoint or schema.registry == self.endpoint.name then
      check_agreement(schema, list)
      self.chosen[id] = schema
      return schema
    end
  end
  return false
end

--- Returns false if the bundle is saved already. Raises "exists" if its id has another schema.
---@param schema sediment.registry.schema
---@return boolean
function Schemas:is_new(schema)
  self.saved:refresh()
  local list = candidates(self, schema.id)
  check_agreement(schema, list)
  for _, other in ipairs(list) do
    if other.registry == schema.registry then return false end
  end
  return true
end

--- Saves a bundle, if it is new. Raises error objects.
---@param schema sediment.registry.schema
---@return boolean is_new
function Schemas:add(schema)
  if not self:is_new(schema) then return false end
  self.saved:add(check.copy_with(schema, "scope", scope_of(self)))
  return true
end

local function download(self, id)
  local endpoint = self.endpoint or errors.fail("unavailable", NOT_SAVED:format(id))
  if core.monotonic_ms() > self.unknown_until then
    self.unknown, self.unknown_until = {}, core.monotonic_ms() + UNKNOWN_MS
  end
  if self.unknown[id] then errors.fail("invalid_record", self.unknown[id]) end
  local scheduler = self.saved.locate().scheduler
  local schema, message, code = errors.catch(client.download, endpoint, id, scheduler)
  if schema then return schema end
  message = ("cannot fetch schema %d from %s: %s"):format(id, endpoint.url, message)
  if code == "invalid_record" then self.unknown[id] = message end
  return errors.fail(code, message)
end

local function is_trusted(self, id)
  return not self.endpoint
    or core.monotonic_ms() < math.max(self.trusted[id] or 0, self.offline_until)
end

-- A registry that was emptied assigns its ids anew. Saved schemas also serve during an outage, and
-- in place of one that the registry garbles, so only another valid schema is a failure.
local function confirm(self, schema)
  local id, timeout_ms = schema.id, math.ceil(self.endpoint.timeout_ms / 10)
  local endpoint = check.copy_with(self.endpoint, "timeout_ms", timeout_ms)
  local scheduler = self.saved.locate().scheduler
  if not (scheduler:can_yield() or scheduler:allows "wait") then return end
  local present, message, code = errors.catch(client.download, endpoint, id, scheduler)
  if present and not bundle.same(present, schema) and serde.compile(bundle.resolve(present)) then
    errors.fail("exists", REUSED:format(id, endpoint.url))
  end
  local has_failed = not present and code ~= "invalid_record"
  if has_failed and not (self.has_warned or scheduler:stopping()) then
    scheduler:log(NOT_COMPARED:format(id, endpoint.url, message))
  end
  self.has_warned = has_failed
  self.trusted[id] = core.monotonic_ms() + TRUSTED_MS
  if code == "unavailable" then self.offline_until = self.trusted[id] end
end

--- Whether `fetch` has nothing to do for framed bytes.
---@param bytes string
---@return boolean
function Schemas:is_ready(bytes)
  local id = Schemas.id_of(bytes)
  return self.chosen[id] ~= nil and is_trusted(self, id)
end

--- Returns the bundle of an id, which is fetched if necessary. Raises error objects.
---@param id integer
---@return sediment.registry.schema
function Schemas:obtain(id)
  local schema = self.chosen[id] or find(self, id)
  if schema and not is_trusted(self, id) then confirm(self, schema) end
  if schema then return schema end
  schema = download(self, id)
  self.has_warned = false
  self:add(schema)
  self.chosen[id], self.trusted[id] = schema, core.monotonic_ms() + TRUSTED_MS
  return schema
end

--- Makes sure that the schema of framed bytes is saved. Under a scheduler it may yield.
---@param bytes string
---@return true?, string?, string?
function Schemas:fetch(bytes)
  local id = Schemas.id_of(bytes)
  if not id then return nil, NOT_FRAMED, "invalid_record" end
  if self.chosen[id] and is_trusted(self, id) then return true end
  local schema, message, code = errors.catch(self.obtain, self, id)
  if not schema then return nil, message, code end
  return true
end

local function compile(self, id)
  local schema = self.chosen[id] or find(self, id)
  if not schema then errors.fail("not_found", NOT_SAVED:format(id)) end
  local codec, message, code = serde.compile(bundle.resolve(schema))
  self.codecs[id] = { codec, message and ("schema %d: %s"):format(id, message), code }
  return self.codecs[id]
end

--- Returns the codec for framed bytes and the position after the framing, or nil, message, code.
--- It uses only saved schemas, and never waits.
---@param bytes string
---@return table?, any, string?
function Schemas:codec(bytes)
  local id = Schemas.id_of(bytes)
  if not id then return nil, NOT_FRAMED, "invalid_record" end
  local compiled, message, code = self.codecs[id], nil, nil ---@type table?, string?, string?
  if not compiled then compiled, message, code = errors.catch(compile, self, id) end
  if not compiled then return nil, message, code end
  if not compiled[1] then return nil, compiled[2], compiled[3] end
  return compiled[1], FRAME_SIZE + 1
end

return Schemas
