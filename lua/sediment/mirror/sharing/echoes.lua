-- Decides which source ids belong to a mirror's target. Records with such an id came from there.
--
-- A topic id does not identify a local store, because machines are cloned from images. So a local
-- target is recognized by the statuses of mirrors, which are written before their first records.
-- A cluster is recognized by the progress of the mirrors that write to the source.
local Progress = require "sediment.mirror.progress"
local mirror_status = require "sediment.admin.mirror_status"
local origins = require "sediment.mirror.sharing.origins"
local reader = require "sediment.copy.reader"

---@class sediment.mirror.sharing.echoes
---@field source sediment.mirror.source
---@field target sediment.mirror.target
---@field settled table<string, boolean> the answers that cannot change in this session
---@field strangers table<string, true> ids that are not the target's unless it starts such a mirror
---@field clusters table<string, string> `CLUSTER_ID:TOPIC` by each id that is a cluster's
---@field met table<string, true>
local Echoes = {}
Echoes.__index = Echoes

---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return sediment.mirror.sharing.echoes
function Echoes.new(source, target)
  local self = { source = source, target = target, settled = {}, strangers = {}, clusters = {} }
  self.met = {}
  return setmetatable(self, Echoes)
end

local function statuses_of_target(self)
  local source, target = self.source, self.target
  -- A mirror of a read-only source has its status at its other end.
  local statuses = source.is_cluster and {}
    or origins.statuses(source.log, "target", mirror_status.peer(target.log.where, target.name))
  for id, status in pairs(origins.statuses(target.log, "source")) do statuses[id] = status end
  return statuses
end

-- Whether a log has the last records that a mirror has sent; nil if it has cleaned them away.
local function has_what_was_sent(log, writer)
  local verdict
  for p, part in pairs(writer.partitions) do
    local last = Progress.last(part)
    if last then
      if p >= log:count() or log:latest(p) <= last.offset then return false end
      local digest = reader.digest_at(log, p, last.offset, true)
      if digest and digest ~= last.digest then return false end
      if digest then verdict = true end
    end
  end
  return verdict
end

-- A status alone may be of another mirror with that id, or be inherited from a clone's original.
local function confirm(self, id, status, writer)
  if writer and origins.source_of(writer) ~= origins.identity(self.target) then return false end
  local is_inherited = status.role == "source" and status.home
    and status.home ~= mirror_status.home(self.target.log.where)
  self.settled[id] = not is_inherited or nil
  self.strangers[id] =
    is_inherited and writer and has_what_was_sent(self.target.log, writer) == false or nil
  return not self.strangers[id]
end

-- The status of a retired mirror is gone, so only the records can tell the target from a clone.
local function is_retired(self, id, writer)
  local is_same = writer and origins.source_of(writer) == origins.identity(self.target)
    and has_what_was_sent(self.target.log, writer)
  self.strangers[id] = not is_same or nil
  return is_same
end

--- Returns the set of the ids in `carriers` that are the target's.
---@param carriers table<string, any>
---@return table<string, boolean>
function Echoes:find(carriers)
  local source, target, found = self.source, self.target, {}
  local writers, statuses
  local function writer_of(id)
    -- A cluster's ledger is a download, and a target without an id has no records of its own.
    writers = writers or (target.source_id or not source.is_cluster) and origins.writers(source.log)
      or {}
    return writers[id], writers
  end
  for id in pairs(carriers) do
    if not self.met[id] then
      self.met[id], self.clusters[id] = true, origins.cluster_of(select(2, writer_of(id)), id)
      if target.is_cluster then
        local cluster = self.clusters[id]
        self.settled[id] = cluster ~= nil and cluster == origins.identity(target)
      end
    end
    found[id] = self.settled[id]
    if found[id] == nil and id ~= "" and id ~= target.source_id then
      statuses = statuses or statuses_of_target(self)
      local status = statuses[id]
      local is_current = status and status.home == mirror_status.home(target.log.where)
      if status and (is_current or not self.strangers[id]) then
        found[id] = confirm(self, id, status, (writer_of(id)))
      elseif not self.strangers[id] then
        found[id] = is_retired(self, id, (writer_of(id)))
      end
    end
  end
  found[target.source_id or ""] = nil -- A chain that uses one id must lose nothing.
  return found
end

return Echoes
