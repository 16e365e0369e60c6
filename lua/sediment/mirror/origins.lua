-- Finds the source ids that belong to a mirror's target. Records with such an id came from there.
-- Failures are raised as error objects.
--
-- A topic id does not identify a local store, because machines are cloned from images. So a local
-- target is recognized by the statuses of mirrors, which are written before their first records.
local Source = require "sediment.mirror.source"
local Target = require "sediment.mirror.target"
local call = require "sediment.admin.call"
local check = require "sediment.base.check"
local group_status = require "sediment.admin.group_status"
local mirror_status = require "sediment.admin.mirror_status"
local progress = require "sediment.mirror.progress"

local origins = {}

local must = call.must

local function add_statuses(ids, log, role, peer)
  for _, group in pairs(must(group_status.all(log.store))) do
    local status = group.mirrors and group.mirrors[log.name]
    if status and status.role == role and status.peer == (peer or status.peer) then
      ids[status.source_id or status.name] = true -- The name's default is the id.
    end
  end
end

local function of_local_target(source, target)
  local ids = {}
  add_statuses(ids, target.log, "source")
  -- A mirror of a read-only source has its status at its other end.
  if not source.is_cluster then
    add_statuses(ids, source.log, "target", mirror_status.peer(target.log.where, target.name))
  end
  return ids
end

local function is_progress_of(text, cluster_id, topic)
  if not (text and text:find(cluster_id, 1, true)) then return false end
  local is_readable, state = pcall(progress.decode, text)
  return is_readable and state.id == cluster_id and state.topic == topic
end

-- The progress of the mirrors that write to the source names their cluster and topic.
local function of_cluster(source, target)
  local ledger, message, code = source.log.store:topic "__sediment_mirrors"
  local ids, prefix = {}, Target.key_of(source.log.name)
  if code == "unknown_topic" then return ids end
  local cluster_id = Source.cluster_id(target.store)
  for _, key, text in must(ledger, message, code):records { partition = 0 } do
    local id = key and key:sub(1, #prefix) == prefix and key:match("^[^/]+$", #prefix + 1)
    if id then ids[id] = is_progress_of(text, cluster_id, target.name) end
  end
  return ids
end

--- Returns a set.
---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return table<string, boolean>
function origins.find(source, target)
  if not target.is_cluster then return of_local_target(source, target) end
  -- Between clusters, a target without an id has no records of its own to send back.
  if source.is_cluster and not target.source_id then return {} end
  local ids, message, code = check.catch(of_cluster, source, target)
  -- A mirror needs no permission for its source's ledger.
  return code == "unauthorized" and {} or must(ids, message, code)
end

return origins
