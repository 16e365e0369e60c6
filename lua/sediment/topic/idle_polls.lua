-- How often to ask a cluster about an idle topic, so that the traffic stays under 2 kB/s.
local idle_polls = {}

-- Of a request and its response, with their TCP headers.
local REQUEST_BYTES, PARTITION_BYTES = 220, 45
local BYTES_PER_S = 1000 -- The rest is for metadata and slower checks.

--- The pause after a request for one offset of each partition.
---@param topic string
---@param partitions integer
---@return integer
function idle_polls.interval_ms(topic, partitions)
  local bytes = REQUEST_BYTES + 2 * #topic + PARTITION_BYTES * partitions
  return math.ceil(1000 * bytes / BYTES_PER_S)
end

return idle_polls
