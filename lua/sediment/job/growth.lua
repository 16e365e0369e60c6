-- After partitions were added, a key's records are in several of them. Merging by time is the
-- script's choice, because its timestamps may not rise and a replay must repeat the earlier order.
local WARNING = "warning: topic '%s' has gained partitions, so the job may get a key's old " ..
  'record after its new one; set order = "timestamp"'

--- Warns once of such an input, which only a local store knows.
---@param run table from job/runner.lua
return function(run)
  local source = run.source
  if source.is_merged or run.has_grown or run.host.is_quiet or not source.is_local then return end
  for name in pairs(source.topics) do
    if source:has_grown(name) then
      run.has_grown = true
      return run.host.notify(WARNING:format(name))
    end
  end
end
