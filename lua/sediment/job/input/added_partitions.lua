-- After partitions were added to a topic, a key's records are in several of them. Read one after
-- another, an old value could follow the new one, so a job with state merges them by time.
--
-- Only a local store records that a topic has gained partitions.
local added_partitions = {}

local GROWN = "topic '%s' has gained partitions, so the job may get a key's old " ..
  'record after its new one; set order = "timestamp"'

-- Returns such an input, unless the order is already right. Views do not depend on it.
local function find_unordered(script, source)
  if script.views or source.is_merged or not source.is_local then return nil end
  for _, name in ipairs(script.reads) do
    if source:has_grown(name) then return name end
  end
end

local function has_state(script) return script.checkpoint or script.exactly_once end

--- Whether the job must read this source through merge.lua. A run cannot begin that halfway.
---@param script table
---@param source table
---@return boolean
function added_partitions.needs_merge(script, source)
  return has_state(script) and find_unordered(script, source) ~= nil or false
end

--- The members of a group share the partitions of a job without state, so merging is its choice.
---@param run sediment.job.run
function added_partitions.warn(run)
  if run.has_grown or run.host.is_quiet or has_state(run.script) then return end
  local name = find_unordered(run.script, run.source)
  if not name then return end
  run.has_grown = true
  run.notify(GROWN:format(name), "warning")
end

return added_partitions
