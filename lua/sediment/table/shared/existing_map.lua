-- Opens the file of a local topic's shared table, without creating one.
local core = require "sediment.core"

--- Returns nil if the topic has no such file. It may be in the middle of a rebuild.
---@param topic sediment.topic
---@return any map which the caller closes
return function(topic)
  local map = core.map_open(topic)
  if not map or map:count() or map:position(0, true) then return map end
  map:close()
end
