-- Describes a topic for the idle poller, with four requests and without downloading a record.
local core = require "sediment.kafka.core"

local LOG_START = -1

--- A recreated topic may have the same bounds, but its new records are later than `since_ms`.
---@param topic any
---@param since_ms integer
---@return sediment.table.survey?, string?, string?
return function(topic, since_ms)
  local count, message, code = topic:partitions()
  local ends, starts, recent
  if count then ends, message, code = core.ends(topic, count, false) end
  if ends then starts, message, code = core.offsets_at(topic, count, LOG_START) end
  if starts then recent, message, code = core.offsets_at(topic, count, since_ms) end
  if not recent then return nil, message, code end
  local lists = { table.concat(ends, " "), table.concat(starts, " "), table.concat(recent, " ") }
  return { ends = ends, text = table.concat(lists, "/") }
end
