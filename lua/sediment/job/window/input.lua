-- The input record that a script is handling. The script may add another table to a window, with
-- the time from the payload, so this one decides whether that is a new event.
local renewal = require "sediment.metadata.renewal"

local input = {}

--- Returns the record as it came, without its formats, or nil in a hook.
---@param run table from job/runner.lua
---@return table?
function input.record(run)
  local span = run.calling
  if not span then return nil end
  return run.source.buffer:record(run.output.index, span.topic, span.partition)
end

--- Whether `expire` has repeated the record.
---@param set sediment.window.set
---@return boolean
function input.is_renewal(set)
  local record = renewal.header(set.headers) and input.record(set.run)
  return record and renewal.of(record) or false
end

return input
