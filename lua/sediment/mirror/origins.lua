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

-- Adds the clusters that a progress names: its source, and those whose records it has forwarded.
local function add_clusters(clusters, id, text)
  local is_readable, state = pcall(progress.decode, text)
  if not is_readable then return end
  for its_id, cluster in (state.clusters or ""):gmatch "([^,=]+)=([^,]+)" do
    clusters[its_id] = cluster
  end
  local is_local = #state.id == 32 and not state.id:find "%X"
  if id ~= "" and not is_local then clusters[id] = state.id .. ":" .. state.topic end
end

local function read_clusters(source)
  local ledger, message, code = source.log.store:topic "__sediment_mirrors"
  local clusters, latest, prefix = {}, {}, Target.key_of(source.log.name)
  if code == "unknown_topic" then return clusters end
  for _, key, text in must(ledger, message, code):records { partition = 0 } do
    local id = key and key:sub(1, #prefix) == prefix and key:match("^[^/]*$", #prefix + 1)
    if id then latest[id] = text end
  end
  for id, text in pairs(latest) do add_clusters(clusters, id, text) end
  return clusters
end

--- Returns the set of the target's ids, and `CLUSTER_ID:TOPIC` by each id that is a cluster's.
---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return table<string, boolean>, table<string, string>
function origins.find(source, target)
  local ids, clusters = {}, {}
  -- A cluster's ledger is a download, and a target without an id has no records of its own.
  if not source.is_cluster or target.source_id then
    local found, message, code = check.catch(read_clusters, source)
    -- A mirror needs no permission for its source's ledger.
    clusters = code == "unauthorized" and {} or must(found, message, code)
  end
  if not target.is_cluster then return of_local_target(source, target), clusters end
  local own = next(clusters) and Source.cluster_id(target.store) .. ":" .. target.name
  for id, cluster in pairs(clusters) do ids[id] = cluster == own end
  return ids, clusters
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
