-- The average rate at which a topic was written, by its records' timestamps. The clock plays no
-- part, so a store that has been stopped or copied shows the rate that it had when it ran.
local call = require "sediment.admin.call"
local check = require "sediment.base.check"

local write_rate = {}

local HOUR, MOST_UNDATED = 3600000, 100

local function timestamp_at(topic, p, from)
  for offset, _, _, timestamp in topic:records { partition = p, from = from } do
    if timestamp >= 0 then return timestamp end
    if offset >= from + MOST_UNDATED then return nil end
  end
end

-- Listing segments reads their batch headers, so it is only for a log that ends in a gap.
local function newest_of(topic, p, log_end)
  local newest = timestamp_at(topic, p, log_end - 1)
  for _, segment in ipairs(newest and {} or call.must(topic:segments(p))) do
    newest = math.max(newest or -1, segment.max_timestamp)
  end
  return newest
end

local function times_of(topic, p, stats)
  local start = math.max(stats.log_start_offset, (stats.remote or {}).local_start_offset or 0)
  local oldest = start < stats.log_end_offset and timestamp_at(topic, p, start)
  local newest = oldest and newest_of(topic, p, stats.log_end_offset)
  return newest and { oldest = oldest, newest = newest }
end

--- How much time the local records of each partition cover, at most `held_ms`. Returns nil if the
--- topic's records cover too little time to tell a rate from a burst.
---@param topic sediment.topic
---@param partitions table<integer, table> of topic:stats
---@param held_ms number how long the topic keeps a record
---@return table<integer, number>? milliseconds by partition
---@return string? code if records could not be read
function write_rate.spans(topic, partitions, held_ms)
  local spans, oldest, newest = {}, math.huge, -math.huge
  for p = 0, #partitions do
    local times, _, code = check.catch(times_of, topic, p, partitions[p])
    -- Retention may have moved the log start meanwhile.
    if code and code ~= "offset_out_of_range" then return nil, code end
    spans[p] = times and times.newest - times.oldest or 0
    if times then
      oldest, newest = math.min(oldest, times.oldest), math.max(newest, times.newest)
    end
  end
  local least = math.max(1, math.min(HOUR, held_ms / 4))
  if newest - oldest < least then return nil end
  for p = 0, #partitions do
    spans[p] = math.min(held_ms, spans[p] >= least and spans[p] or newest - oldest)
  end
  return spans
end

return write_rate
