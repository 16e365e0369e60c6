-- Whether a topic is new to `load` and `produce`, which then choose its formats and types.
local must = require("sediment.base.errors").must

local history = {}

--- Whether the topic has never had a record.
---@param topic sediment.topic
---@return boolean
function history.is_unused(topic)
  for p = 0, must(topic:partitions()) - 1 do
    if must(topic:latest(p)) > 0 then return false end
  end
  return true
end

return history
