-- Finds the source ids that belong to a mirror's target. Records with such an id came from there.
-- Failures are raised as error objects.
--
-- A topic id does not identify a local store, because machines are cloned from images. So a local
-- target is recognized by the statuses of mirrors, which are written before their first records.
-- A cluster is recognized by the progress of the mirrors that write to the source.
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

local function read_ledger(log)
  local ledger, message, code = log.store:topic "__sediment_mirrors"
  local states, prefix = {}, Target.key_of(log.name)
  if code == "unknown_topic" then return states end
  for _, key, text in must(ledger, message, code):records { partition = 0 } do
    local id = key and key:sub(1, #prefix) == prefix and key:match("^[^/]*$", #prefix + 1)
    if id then states[id] = text end
  end
  for id, text in pairs(states) do
    local is_readable, state = pcall(progress.decode, text)
    states[id] = is_readable and state.target_id == log:id() and state or nil
  end
  return states
end

--- Returns the progress of the mirrors that write to a topic, by source id.
---@param log table an end; see ends.lua
---@return table<string, sediment.mirror.progress>
function origins.writers(log)
  local states, message, code = check.catch(read_ledger, log)
  -- A mirror needs no permission for its source's ledger.
  return code == "unauthorized" and {} or must(states, message, code)
end

local function identity(target)
  return (target.log:id() or Source.cluster_id(target.store)) .. ":" .. target.name
end

--- Returns the set of the target's ids, and `CLUSTER_ID:TOPIC` by each id that is a cluster's.
---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return table<string, boolean>, table<string, string>
function origins.find(source, target)
  local ids, clusters = {}, {}
  -- A cluster's ledger is a download, and a target without an id has no records of its own.
  local reads = not source.is_cluster or target.source_id
  for id, state in pairs(reads and origins.writers(source.log) or {}) do
    for its_id, cluster in (state.clusters or ""):gmatch "([^,=]+)=([^,]+)" do
      clusters[its_id] = clusters[its_id] or cluster
    end
    local is_local = #state.id == 32 and not state.id:find "%X"
    if id ~= "" and not is_local then clusters[id] = state.id .. ":" .. state.topic end
  end
  if not target.is_cluster then return of_local_target(source, target), clusters end
  local own = next(clusters) and identity(target)
  for id, cluster in pairs(clusters) do ids[id] = cluster == own end
  return ids, clusters
end

--- Whether a mirror without a source id has brought records from the target to the source.
---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return boolean
function origins.is_filled_from(source, target)
  local state = origins.writers(source.log)[""]
  return state ~= nil and state.records > 0 and state.id .. ":" .. state.topic == identity(target)
end

--- Whether the target is mirrored back to the source. The progress remembers it, because a rebuilt
--- source has no trace of that.
---@param session sediment.mirror.session
---@param state? sediment.mirror.progress instead of the session's
---@return boolean
function origins.is_mutual(session, state)
  local source, target = session.source, session.target
  state = state or session.state
  if state.mutual or not target.source_id then return state.mutual ~= nil end
  local ids = {}
  if not target.is_cluster then
    add_statuses(ids, target.log, "source", mirror_status.peer(source.log.where, source.log.name))
  end
  local own = not source.is_cluster and identity(target)
  for id, writer in pairs(own and origins.writers(source.log) or {}) do
    ids[id] = writer.id .. ":" .. writer.topic == own or ids[id]
  end
  state.mutual = next(ids) and 1 or nil
  return state.mutual ~= nil
end

--- Notes in the progress that it forwards a cluster's records, for the next mirror of a ring.
---@param state sediment.mirror.progress
---@param id string
---@param cluster string
function origins.forward(state, id, cluster)
  local list = "," .. (state.clusters or "")
  local entry = id .. "=" .. cluster .. ","
  if list:find("," .. entry, 1, true) then return end
  state.clusters = list:gsub("," .. id:gsub("%p", "%%%0") .. "=[^,]*", ""):sub(2) .. entry
end

return origins
