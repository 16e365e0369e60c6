-- Decides which of the records that a mirror has read are not sent. This matters only if other
-- sources write to its target, or if the target is mirrored back.
local Echoes = require "sediment.mirror.sharing.echoes"
local ExpiryConflicts = require "sediment.mirror.sharing.expiry_conflicts"
local ExpiryEchoes = require "sediment.mirror.sharing.expiry_echoes"
local OldExpiries = require "sediment.mirror.sharing.old_expiries"
local ResentRecords = require "sediment.mirror.sharing.resent_records"
local origins = require "sediment.mirror.sharing.origins"
local source_header = require "sediment.metadata.source_header"

local LOOP = "the source has records with this mirror's own source id '%s': two mirrors share the "
  .. "id, or the records travel in a loop"
local TWICE = "the records of source '%s' arrive in the target twice: through this mirror, and "
  .. "through that of '%s'"

---@class sediment.mirror.sharing.filter
---@field session sediment.mirror.session
---@field echoes sediment.mirror.sharing.echoes
---@field resent_records sediment.mirror.sharing.resent_records
---@field expiry_conflicts sediment.mirror.sharing.expiry_conflicts
---@field expiry_echoes sediment.mirror.sharing.expiry_echoes
---@field has_echoes? boolean so the target has writers of its own
---@field writers? table<string, table> the mirrors that write to a local target
---@field has_second_path? boolean
local Filter = {}
Filter.__index = Filter

---@param session sediment.mirror.session
---@return sediment.mirror.sharing.filter
function Filter.new(session)
  local echoes, old_expiries = Echoes.new(session.source, session.target), OldExpiries.new(session)
  return setmetatable({
    session = session,
    echoes = echoes,
    resent_records = ResentRecords.new(session, old_expiries),
    expiry_conflicts = ExpiryConflicts.new(session, old_expiries),
    expiry_echoes = ExpiryEchoes.new(session, echoes, old_expiries),
  }, Filter)
end

-- Warns if the records that are forwarded for another source also reach the target directly.
local function check_forwarded(self, id)
  local session, target = self.session, self.session.target
  if id == target.source_id then return session.warn("loop", LOOP:format(id)) end
  if target.is_cluster or not target.source_id or self.has_second_path then return end
  self.writers = self.writers or origins.writers(target.log)
  self.has_second_path = self.writers[id] ~= nil
  if self.has_second_path then session.warn("paths", TWICE:format(id, id)) end
end

local function select_echoes(self, records, skipped)
  local progress, indexes_by_id = self.session.progress, records:carriers(source_header.NAME)
  local is_echo = self.echoes:find(indexes_by_id)
  for id, indexes in pairs(indexes_by_id) do
    if is_echo[id] then
      for _, i in ipairs(indexes) do skipped[i] = true end
      self.has_echoes, progress.mutual = true, 1
    end
  end
  for id, indexes in pairs(indexes_by_id) do
    local cluster = self.echoes.clusters[id]
    if cluster then origins.note_forwarded(progress, id, cluster) end
    if not skipped[indexes[#indexes]] then check_forwarded(self, id) end
  end
end

--- Removes from a record buffer what must not be sent.
---@param p integer
---@param records any a record buffer that is not empty
function Filter:apply(p, records)
  local skipped = {}
  select_echoes(self, records, skipped)
  self.resent_records:select(p, records, skipped)
  self.expiry_conflicts:select(p, records, skipped)
  self.expiry_echoes:select(p, records, skipped)
  if next(skipped) then records:remove(skipped) end
end

return Filter
