-- Decides which of the records that a mirror has read are sent, and with which codec.
local Chunk = require "sediment.mirror.target.chunk"
local Echoes = require "sediment.mirror.sharing.echoes"
local OldExpiries = require "sediment.mirror.sharing.old_expiries"
local Replay = require "sediment.mirror.sharing.resent_records"
local Returns = require "sediment.mirror.sharing.expiry_echoes"
local Rivals = require "sediment.mirror.sharing.expiry_conflicts"
local compression = require "sediment.copy.compression"
local errors = require "sediment.base.errors"
local origins = require "sediment.mirror.sharing.origins"
local registry = require "sediment.registry"

local LOOP = "the source has records with this mirror's own source id '%s': two mirrors share the "
  .. "id, or the records travel in a loop"
local TWICE = "the records of source '%s' arrive in the target twice: through this mirror, and "
  .. "through that of '%s'"

---@class sediment.mirror.sharing.filter
---@field session sediment.mirror.session
---@field rivals sediment.mirror.sharing.expiry_conflicts
---@field returns sediment.mirror.sharing.expiry_echoes
---@field replay sediment.mirror.sharing.resent_records
---@field echoes sediment.mirror.sharing.echoes
---@field carry_schemas fun(records: any): true?, string?, string?
---@field writers? table<string, table> the mirrors that write to a local target
---@field has_echoes? boolean so the target has writers of its own
local Sieve = {}
Sieve.__index = Sieve

---@param session sediment.mirror.session
---@return sediment.mirror.sharing.filter
function Sieve.new(session)
  local echoes, old = Echoes.new(session.source, session.target), OldExpiries.new(session)
  return setmetatable({
    session = session, rivals = Rivals.new(session, old), replay = Replay.new(session, old),
    echoes = echoes, returns = Returns.new(session, echoes, old),
    carry_schemas =
      registry.carrier(session.source.log.store, session.target.store, session.settings.registry),
  }, Sieve)
end

-- Warns if the records that are forwarded for another source also reach the target directly.
local function check_forwarded(self, id)
  local session, target = self.session, self.session.target
  if id == target.source_id then return session.warn("loop", LOOP:format(id)) end
  if target.is_cluster or not target.source_id then return end
  self.writers = self.writers or origins.writers(target.log)
  if self.writers[id] and not self.has_second_path then
    session.warn("paths", TWICE:format(id, id))
    self.has_second_path = true
  end
end

local function select_echoes(self, records, skipped)
  local carriers, state = records:carriers(Chunk.SOURCE_HEADER), self.session.progress
  for id, is_echo in pairs(self.echoes:find(carriers)) do
    if is_echo then
      for _, i in ipairs(carriers[id]) do skipped[i] = true end
      self.has_echoes, state.mutual = true, 1
    end
  end
  for id, indexes in pairs(carriers) do
    local cluster = self.echoes.clusters[id]
    if cluster then origins.forward(state, id, cluster) end
    if not skipped[indexes[#indexes]] then check_forwarded(self, id) end
  end
end

-- A cluster's producer has one codec, so the first compressed records need a new session.
local function choose_codec(session, records)
  local codec = compression.choose(records, session.source.config, session.source.is_cluster)
  if not codec or not session.target.is_cluster or session.settings.codec then return end
  session.settings.codec = codec
  errors.fail("resync", "the source has records that are compressed with %s", codec)
end

--- Removes from a record buffer what must not be sent. If that is all, their size still counts
--- toward the chunk's, so that a step stays bounded.
---@param p integer
---@param records any
---@param bytes integer their size
function Sieve:apply(p, records, bytes)
  if #records == 0 then return end
  local session, skipped = self.session, {}
  select_echoes(self, records, skipped)
  self.replay:select(p, records, skipped)
  self.rivals:select(p, records, skipped)
  self.returns:select(p, records, skipped)
  if next(skipped) then records:remove(skipped) end
  if #records == 0 then
    session.chunk.bytes = session.chunk.bytes + bytes
    return session.pace(bytes)
  end
  choose_codec(session, records)
  errors.must(self.carry_schemas(records))
  session.watch:note(p, records)
end

function Sieve:close() self.rivals:close() end

return Sieve
