-- Finds the schema of a framed key or value.
--
-- A record names only an id, which means something else in each registry. So an id that two
-- registries define differently is an error, unless the program has said which one it reads: with
-- the option `name`, or by giving a mirror a registry for its source.
--
-- An id also means something else in each context of a registry, which chooses the context by the
-- subject. So a topic's keys and its values each have their own view; see `of`.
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
---@field subject? string TOPIC-key or TOPIC-value, in a view
---@field views table<string, sediment.registry.schemas> by subject
--- All views share it. No schema needs confirmation for a while after a failure to respond.
---@field outage { until_ms: number, has_warned: boolean? }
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
local AMBIGUOUS = "schema %d differs between the contexts of %s, and the topic's context is not "
  .. "known; pass the option registry (--registry URL), or import only that context"
local BORROWED = "sediment: warning: %s is read with schema %d as saved for %s, which is wrong if "
  .. "they are in different contexts; pass the option registry (--registry URL)"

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
    unknown = {}, unknown_until = 0, trusted = {}, views = {}, outage = { until_ms = 0 },
  }, Schemas)
end

--- The view for a topic's keys or values.
---@param topic? string nil if it is unknown
---@param part "key"|"value"
---@return sediment.registry.schemas
function Schemas:of(topic, part)
  if not topic then return self end
  local subject = topic .. "-" .. part
  if self.views[subject] then return self.views[subject] end
  local view = Schemas.new(self.endpoint, self.saved.locate, self.is_mirror)
  view.subject, view.saved, view.outage = subject, self.saved, self.outage
  self.views[subject] = view
  return view
end

--- Whether the bundle is known to describe this view's records.
---@param schema sediment.registry.schema
---@return boolean
function Schemas:owns(schema) return not self.subject or bundle.owner(schema) == self.subject end

local validity = setmetatable({}, { __mode = "k" })

local function is_valid(schema)
  if validity[schema] == nil then
    validity[schema] = serde.compile(bundle.resolve(schema)) ~= nil
  end
  return validity[schema]
end

-- Such a descriptor is superseded by an imported one.
local function is_garbled(schema) return schema.type == "PROTOBUF" and not is_valid(schema) end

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

local function fail_for_conflict(schema, other)
  errors.fail("exists", CONFLICT:format(schema.id, schema.registry, other.id, other.registry))
end

-- The lowest rank is used. As in the registry, the subject comes before the default context.
local function rank_of(self, schema)
  -- What was saved for another registry or topic is not trusted if the registry can be asked.
  if self.endpoint and schema.registry ~= self.endpoint.name then return nil end
  if self:owns(schema) then return is_garbled(schema) and 3 or 1 end
  local is_default = bundle.split(schema.subject) == ""
  if schema.used_for and (self.endpoint or not is_default) then return nil end
  return is_garbled(schema) and 5 or is_default and 2 or 4
end

--- Returns the best saved bundle of an id. Never waits; raises error objects.
---@param id integer
---@return sediment.registry.schema?
function Schemas:find(id)
  self.saved:refresh()
  local list, best, lowest = candidates(self, id), nil, math.huge
  for _, schema in ipairs(list) do
    local rank = rank_of(self, schema)
    if rank and (rank < lowest or rank == lowest and not schema.used_for) then
      best, lowest = schema, rank
    end
  end
  if not best then return nil end
  for _, other in ipairs(list) do
    if other.registry ~= best.registry and bundle.conflicts(best, other)
      and not is_garbled(other) then
      fail_for_conflict(best, other)
    end
    if rank_of(self, other) == lowest and not bundle.same(best, other) then
      if self.endpoint and not self:owns(best) then return nil end
      errors.fail("exists", AMBIGUOUS:format(id, best.registry))
    end
  end
  return best
end

--- Returns false if the bundle is saved already. Raises "exists" if its id has another schema.
---@param schema sediment.registry.schema
---@return boolean is_new, boolean is_new_for_subject
function Schemas:is_new(schema)
  self.saved:refresh()
  local is_new, is_new_for_subject, owner = true, true, schema.used_for or schema.subject
  for _, other in ipairs(candidates(self, schema.id)) do
    if bundle.conflicts(schema, other) and not is_garbled(other) then
      if is_garbled(schema) and other.registry == schema.registry then return false, false end
      fail_for_conflict(schema, other)
    end
    if other.registry == schema.registry and bundle.same(schema, other) then
      is_new = false
      is_new_for_subject = is_new_for_subject and owner ~= (other.used_for or other.subject)
    end
  end
  return is_new, is_new_for_subject
end

--- Saves a bundle, if it is new. Raises error objects.
---@param schema sediment.registry.schema
---@return boolean is_new
function Schemas:add(schema)
  local is_new, is_new_for_subject = self:is_new(schema)
  if is_new_for_subject then self.saved:add(check.copy_with(schema, "scope", scope_of(self))) end
  return is_new
end

-- Before it deleted the id, the registry would have answered from its default context.
local function saved_default(self, id)
  for _, schema in ipairs(candidates(self, id)) do
    local is_default = bundle.split(schema.subject) == ""
    if is_default and schema.registry == self.endpoint.name then return schema end
  end
end

local function download(self, id)
  local endpoint = self.endpoint or errors.fail("unavailable", NOT_SAVED:format(id))
  if core.monotonic_ms() > self.unknown_until then
    self.unknown, self.unknown_until = {}, core.monotonic_ms() + UNKNOWN_MS
  end
  if self.unknown[id] then errors.fail("invalid_record", self.unknown[id]) end
  local scheduler = self.saved.locate().scheduler
  local schema, message, code = errors.catch(client.download, endpoint, id, scheduler, self.subject)
  if schema then return schema end
  local deleted = code == "invalid_record" and saved_default(self, id)
  if deleted then return check.copy_with(deleted, "used_for", nil) end
  message = ("cannot fetch schema %d from %s: %s"):format(id, endpoint.url, message)
  if code == "invalid_record" then self.unknown[id] = message end
  return errors.fail(code, message)
end

local function is_trusted(self, id)
  return not self.endpoint
    or core.monotonic_ms() < math.max(self.trusted[id] or 0, self.outage.until_ms)
end

-- Returns the registry's present schema, for an id that is saved. Saved schemas also serve during
-- an outage, and in place of one that the registry garbles, so nothing is a failure here.
local function probe(self, id, subject)
  local timeout_ms, outage = math.ceil(self.endpoint.timeout_ms / 10), self.outage
  local endpoint = check.copy_with(self.endpoint, "timeout_ms", timeout_ms)
  local scheduler = self.saved.locate().scheduler
  local present, message, code = errors.catch(client.download, endpoint, id, scheduler, subject)
  local has_failed = not present and code ~= "invalid_record"
  if has_failed and not (outage.has_warned or scheduler:stopping()) then
    scheduler:log(NOT_COMPARED:format(id, endpoint.url, message))
  end
  outage.has_warned = has_failed
  if code == "unavailable" then outage.until_ms = core.monotonic_ms() + TRUSTED_MS end
  return present
end

-- A registry that was emptied assigns its ids anew.
local function check_not_reused(self, schema)
  local present = probe(self, schema.id, select(2, bundle.split(schema.subject)))
  if present and not bundle.same(present, schema) and is_valid(present) then
    errors.fail("exists", REUSED:format(schema.id, self.endpoint.url))
  end
end

--- Raises "exists" unless each saved schema that differs from a new one is of another context.
---@param schema sediment.registry.schema from this view
---@param target sediment.registry.schemas where it is to be saved
function Schemas:check_apart(schema, target)
  target.saved:refresh()
  for _, other in ipairs(candidates(target, schema.id)) do
    local differs = other.registry == schema.registry and not bundle.same(schema, other)
      and bundle.split(other.subject) == bundle.split(schema.subject) and not is_garbled(other)
    if differs and self.endpoint then check_not_reused(self, other) end
    if differs and not (self.endpoint or other.used_for) then fail_for_conflict(schema, other) end
  end
end

local function adopt(self, schema)
  self.outage.has_warned = false
  self:check_apart(schema, self)
  local _, message, code = errors.catch(self.add, self, schema)
  local lacks_only_subject = code == "disk_full" and not self:is_new(schema)
  if code and not lacks_only_subject then errors.fail(code, message) end
  self.chosen[schema.id], self.codecs[schema.id] = schema, nil
  self.trusted[schema.id] = core.monotonic_ms() + TRUSTED_MS
end

local function confirm(self, schema)
  local scheduler = self.saved.locate().scheduler
  if not (scheduler:can_yield() or scheduler:allows "wait") then return end
  if self:owns(schema) then
    check_not_reused(self, schema)
  else
    local present = probe(self, schema.id, self.subject)
    if present and is_valid(present) then adopt(self, present) end
  end
  self.trusted[schema.id] = core.monotonic_ms() + TRUSTED_MS
end

local function choose(self, id)
  self.chosen[id] = self.chosen[id] or self:find(id)
  return self.chosen[id]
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
  local schema = choose(self, id)
  if schema and not is_trusted(self, id) then confirm(self, schema) end
  if not schema then adopt(self, download(self, id)) end
  return self.chosen[id]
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
  local schema = choose(self, id)
  if not schema then errors.fail("not_found", NOT_SAVED:format(id)) end
  if schema.used_for and not self:owns(schema) then
    self.saved.locate().scheduler:log(BORROWED:format(self.subject, id, schema.used_for))
  end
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
