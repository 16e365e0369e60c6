-- Decides which of the records that a mirror has read are sent, and with which codec.
-- Failures are raised as error objects.
local Chunk = require "sediment.mirror.chunk"
local Replay = require "sediment.mirror.replay"
local Rivals = require "sediment.mirror.rivals"
local call = require "sediment.admin.call"
local compression = require "sediment.mirror.compression"
local origins = require "sediment.mirror.origins"

local ECHO = "records with the source id '%s' came from the target, and are not sent back"
local LOOP = "the source has records with this mirror's own source id '%s': two mirrors share the "
  .. "id, or the records travel in a loop"
local TWICE = "the records of source '%s' arrive in the target twice: from its own mirror, and "
  .. "through this one"

---@class sediment.mirror.sieve
---@field session sediment.mirror.session
---@field rivals sediment.mirror.rivals
---@field replay sediment.mirror.replay
---@field is_echo table<string, boolean> by the source ids that it has met
---@field clusters table<string, string> see origins.find
---@field writers? table<string, table> the mirrors that write to a local target
---@field twice? string one of their ids that this mirror forwards too
---@field has_echoes? boolean so the target has writers of its own
local Sieve = {}
Sieve.__index = Sieve

---@param session sediment.mirror.session
---@return sediment.mirror.sieve
function Sieve.new(session)
  return setmetatable({
    session = session, rivals = Rivals.new(session), replay = Replay.new(session), is_echo = {},
    clusters = {},
  }, Sieve)
end

local function meet(self, carriers)
  local session, ids, clusters = self.session, nil, {}
  for id in pairs(carriers) do
    if self.is_echo[id] == nil and id ~= session.job.source_id then
      if not ids then ids, clusters = origins.find(session.source, session.target) end
      self.is_echo[id], self.clusters[id] = id ~= "" and ids[id] or false, clusters[id]
      if self.is_echo[id] then session.notify(ECHO:format(id)) end
      self.has_echoes = self.has_echoes or self.is_echo[id]
    end
  end
end

-- On a cluster, it would take a download of the ledger to find a second path.
local function mind_paths(self, id)
  local session = self.session
  if id == session.job.source_id then return session.warn("loop", LOOP:format(id)) end
  if session.target.is_cluster or not session.target.source_id then return end
  self.writers = self.writers or origins.writers(session.target.log)
  if not self.twice and self.writers[id] then self.twice = id end
  if self.twice == id then session.warn("paths", TWICE:format(id)) end
end

-- A record with the mirror's own id is sent, so that a chain that uses one id loses nothing.
local function select_echoes(self, records, skipped)
  local carriers, state = records:carriers(Chunk.SOURCE_HEADER), self.session.state
  meet(self, carriers)
  for id, indexes in pairs(carriers) do
    for i = 1, self.is_echo[id] and #indexes or 0 do skipped[indexes[i]] = true end
    state.mutual = state.mutual or self.is_echo[id] and 1 or nil
  end
  for id, indexes in pairs(carriers) do
    if self.clusters[id] then origins.forward(state, id, self.clusters[id]) end
    if not skipped[indexes[#indexes]] then mind_paths(self, id) end
  end
end

-- A cluster's producer has one codec, so the first compressed records need a new session.
local function choose_codec(session, records)
  local codec = compression.choose(records, session.source.config, session.source.is_cluster)
  if not codec or not session.target.is_cluster or session.job.codec then return end
  session.job.codec = codec
  call.fail("resync", "the source has records that are compressed with %s", codec)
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
  if next(skipped) then records:remove(skipped) end
  if #records == 0 then
    session.chunk.bytes = session.chunk.bytes + bytes
    return session.pace(bytes)
  end
  choose_codec(session, records)
  session.watch:note(records)
end

function Sieve:close() self.rivals:close() end

return Sieve
