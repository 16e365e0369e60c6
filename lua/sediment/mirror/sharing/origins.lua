-- Where a topic's records have come from, by the statuses and the progress of mirrors.
local Target = require "sediment.mirror.target"
local errors = require "sediment.base.errors"
local group_status = require "sediment.admin.group_status"
local mirror_status = require "sediment.admin.mirror_status"
local progress = require "sediment.mirror.progress"

local origins = {}

local must = errors.must

--- Returns the statuses of a local topic's mirrors by source id.
---@param log table an end; see ends.lua
---@param role "source"|"target" of the topic
---@param peer? string
---@return table<string, sediment.mirror_status>
function origins.statuses(log, role, peer)
  local statuses = {}
  for _, group in pairs(must(group_status.all(log.store))) do
    local status = group.mirrors and group.mirrors[log.name]
    if status and status.role == role and status.peer == (peer or status.peer) then
      statuses[status.source_id or status.name] = status -- The name's default is the id.
    end
  end
  return statuses
end

local function read_ledger(log)
  local ledger, message, code = log.store:topic "__sediment_mirrors"
  local states, prefix = {}, Target.key_of(log.name)
  if code == "unknown_topic" then return states end
  for _, key, text in must(ledger, message, code):records { partition = 0 } do
    local id = key and key:sub(1, #prefix) == prefix and key:match("^[^/]*$", #prefix + 1)
    if id then states[id] = text end
  end
  local local_id = not log.is_cluster and log:id() or nil
  for id, text in pairs(states) do
    local is_readable, state = pcall(progress.decode, text)
    states[id] = is_readable and state.target_id == local_id and state or nil
  end
  return states
end

--- Returns the progress of the mirrors that write to a topic, by source id.
---@param log table an end; see ends.lua
---@return table<string, sediment.mirror.progress>
function origins.writers(log)
  local states, message, code = errors.catch(read_ledger, log)
  -- A mirror needs no permission for its source's ledger.
  return code == "unauthorized" and {} or must(states, message, code)
end

---@param target sediment.mirror.target
---@return string
function origins.identity(target)
  return target.log:store_id() .. ":" .. target.name
end

--- The same of a mirror's source.
---@param state sediment.mirror.progress
---@return string
function origins.source_of(state) return state.id .. ":" .. state.topic end

--- Returns the identity of the source that has an id, if that is a cluster.
---@param writers table<string, sediment.mirror.progress>
---@param id string
---@return string?
function origins.cluster_of(writers, id)
  local direct = id ~= "" and writers[id]
  if direct then
    local is_local = #direct.id == 32 and not direct.id:find "%X"
    return not is_local and origins.source_of(direct) or nil
  end
  for _, state in pairs(writers) do
    for its_id, cluster in (state.clusters or ""):gmatch "([^,=]+)=([^,]+)" do
      if its_id == id then return cluster end
    end
  end
end

--- Returns the progress of a mirror from the target to the source, if there is one.
---@param source sediment.mirror.source
---@param target sediment.mirror.target
---@return sediment.mirror.progress?, string? id
function origins.reverse_mirror(source, target)
  local own
  for id, writer in pairs(origins.writers(source.log)) do
    own = own or origins.identity(target)
    if origins.source_of(writer) == own then return writer, id end
  end
end

--- Whether the target is mirrored back to the source. The progress remembers it, because a rebuilt
--- source has no trace of that.
---@param session sediment.mirror.session
---@param state? sediment.mirror.progress instead of the session's
---@return boolean
function origins.is_mutual(session, state)
  local source, target = session.source, session.target
  state = state or session.progress
  if state.mutual or not target.source_id then return state.mutual ~= nil end
  local peer = mirror_status.peer(source.log.where, source.log.name)
  local has_status = not target.is_cluster and next(origins.statuses(target.log, "source", peer))
  state.mutual = (has_status or not source.is_cluster and origins.reverse_mirror(source, target)) and 1
    or nil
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
