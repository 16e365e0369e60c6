-- The config `kind`, by which a local topic saves what it is used as. tasks.claim_kind sets it.
local check = require "sediment.base.check"
local core = require "sediment.core"

local topic_kind = {}

---@alias sediment.topic_kind "none"|"table"|"dict"|"window"|"memo"|"queue"

--- A cluster cannot save a kind. Under a scheduler, its topic is a Lua table with the class name of
--- a local one.
---@param topic sediment.topic
---@return boolean
function topic_kind.can_be_saved(topic)
  return type(topic) == "userdata" and check.is_local(topic)
end

--- Returns "none" also for a cluster's topic, and for one that was deleted.
---@param topic sediment.topic
---@return sediment.topic_kind
function topic_kind.of(topic)
  if not topic_kind.can_be_saved(topic) then return "none" end
  return core.topic_kind(topic) or "none"
end

return topic_kind
