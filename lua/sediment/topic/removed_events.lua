-- What has left gaps in a local event topic: its policy script, or `erase`.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local removed_events = {}

local must = errors.must

--- Returns the offset after the last record that the script has removed. A reader before it has
--- missed that record, and later gaps are those of `erase`. Returns nil if the topic is compacted,
--- or neither has removed anything.
---@param topic sediment.topic
---@param p integer
---@return integer?
function removed_events.script_end(topic, p)
  local _, _, _, cleaned_end = errors.must_all(core.bounds(topic, p))
  if cleaned_end == 0 or must(topic:config())["cleanup.policy"]:find "compact" then return nil end
  local script_end = must(core.removed_end(topic, p))
  if script_end == 0 and must(core.key_removals(topic)) == 0 then return nil end
  return script_end
end

return removed_events
