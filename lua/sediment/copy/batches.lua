-- Which records of a copy are appended together.
--
-- What has arrived is told by the end of the target's log, so it must be the first records of those that were sent. But librdkafka sends
-- on behind what a broker has refused (2.0.2 also with enable.gapless.guarantee). So nothing goes in company that the configs may refuse.
local times = require "sediment.base.times"

local batches = {}

local FOLDER_RECORDS = 500                -- in a batch there; for a cluster librdkafka makes its own
local BYTES_MOST = 512 * 1024
local SKEW_MS = 10 * 60 * 1000            -- by how much a broker's clock may differ from ours
local NONE = {}

local function has_zero_byte(headers)
  for _, header in ipairs(headers or NONE) do
    if header[1]:find("\0", 1, true) then return true end
  end
  return false
end

-- A function that tells whether a cluster's topic may refuse a record now, for another reason than its size.
local function doubts_of(config)
  local now, needs_key = os.time() * 1000.0, config["cleanup.policy"]:find "compact"
  local either = config["message.timestamp.difference.max.ms"] or math.huge           -- before Kafka 3.6
  local first = now - (config["message.timestamp.before.max.ms"] or either) + SKEW_MS
  local last = now + (config["message.timestamp.after.max.ms"] or either) - SKEW_MS
  return function(record)
    local ms = record.timestamp
    return (needs_key and not record.key) or (ms >= 0 and (ms < first or ms > last)) or has_zero_byte(record.headers)
  end
end

--- The index of the last record of the batch that begins at `from`, for a topic with these configs. Half of max.message.bytes leaves room
--- for a compression that makes records longer. For a cluster, the second result has the records as tables.
function batches.last(buffer, from, config, is_cluster)
  local room = math.min(BYTES_MOST, config["max.message.bytes"] / 2)
  if not is_cluster then return buffer:fit(from, math.min(#buffer, from + FOLDER_RECORDS - 1), room) end
  local doubts, records = doubts_of(config), {}
  for i = from, buffer:fit(from, #buffer, room) do
    local record = buffer:record(i)
    local is_doubtful = doubts(record)
    record.offset, record.timestamp = nil, times.exact(record.timestamp)
    if i == from or not is_doubtful then records[#records + 1] = record end
    if is_doubtful then break end
  end
  return from + #records - 1, records
end

return batches
