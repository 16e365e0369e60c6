-- Which records of a copy are appended together.
--
-- What has arrived is told by the end of the target's log, so it must be the first records of those that were sent. But librdkafka sends
-- on behind what a broker has refused (2.0.2 also with enable.gapless.guarantee). So nothing goes in company that the configs may refuse.
local record_size = require "sediment.record_size"

local batches = {}

local FOLDER_RECORDS = 500                -- in a batch there; for a cluster librdkafka makes its own
local BYTES_MOST = 512 * 1024
local SKEW_MS = 10 * 60 * 1000            -- by how much a broker's clock may differ from ours
local NONE = {}

--- How many bytes a record takes in a batch, at most.
function batches.size(record) return record_size(record.key, record.value, record.headers) end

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
--- for a compression that makes records longer.
function batches.last(records, from, config, is_cluster)
  local room = math.min(BYTES_MOST, config["max.message.bytes"] / 2)
  local doubts, most = is_cluster and doubts_of(config), is_cluster and #records or math.min(#records, from + FOLDER_RECORDS - 1)
  for i = from, most do
    room = room - batches.size(records[i])
    if room < 0 or (doubts and doubts(records[i])) then return math.max(from, i - 1) end
  end
  return most
end

return batches
