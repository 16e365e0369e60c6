-- Whether a mirror with another source id has sent the records that a new mirror would send.
local Progress = require "sediment.mirror.progress"
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local mirror_status = require "sediment.admin.monitoring.mirror_status"
local origins = require "sediment.mirror.sharing.origins"

local other_senders = {}

-- Whether the source still has an offset that a mirror of its topic has sent to this very target.
local function overlaps(session, other)
  local source = session.source
  if other.records == 0 or other.id ~= source.id or other.topic ~= source.log.name then
    return false
  end
  if other.target_id ~= session.target.local_id or session.target_check:has_new_id(other) then
    return false
  end
  for p, part in pairs(other.partitions) do
    if p < source.count and source.log:earliest(p) < part.offset then return true end
  end
  return false
end

--- Whether another mirror has sent records that the source has. Machines from one image share the
--- topic's id, so the records decide.
---@param session sediment.mirror.session
---@param other sediment.mirror.progress
---@return boolean
function other_senders.has_sent(session, other)
  if not overlaps(session, other) then return false end
  local verdict = session.source_check:compare(other)
  return verdict ~= "replaced" and verdict ~= "rewound"
end

-- A restored source or a clone differs from what was sent last, but has the status of the sender.
local function statuses_in_source(session)
  local source, target = session.source, session.target
  if source.is_cluster then return {} end
  return origins.statuses(source.log, "source", mirror_status.peer(target.log.where, target.name))
end

--- Returns the source id of such a mirror. If there are several, it is the one that has sent most.
---@param session sediment.mirror.session
---@return string?
function other_senders.find(session)
  local texts, statuses = session.target.progress_topic:others(), statuses_in_source(session)
  local origin, found, most = session.source.origin, nil, 0
  for _, id in ipairs(check.sorted_keys(texts)) do
    local other = errors.catch(Progress.decode, texts[id])
    if other and other.records > most then
      local has_status = statuses[id] ~= nil and statuses[id].records > 0
      local is_newly_restored = origin ~= nil and origin ~= other.origin
      local is_descendant = (has_status or is_newly_restored) and overlaps(session, other)
      if is_descendant or other_senders.has_sent(session, other) then
        found, most = id, other.records
      end
    end
  end
  return found
end

return other_senders
