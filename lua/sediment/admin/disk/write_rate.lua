-- The rate at which a topic is written, by the timestamps of records sampled at many offsets. The
-- clock plays no part, so a store that has been stopped or copied shows the rate that it had when
-- it ran.
local errors = require "sediment.base.errors"

local write_rate = {}

local HOUR = 3600000
local NEARLY_A_DAY = 22 * HOUR -- The sample before a full day can lie far back in a quiet period.
local STRIDES, MOST_UNDATED = 64, 100
-- The shares of the oldest and of the newest samples that can be outliers. Stray old records are
-- common, whereas a topic rejects timestamps far in the future by default.
local EARLY_SHARE, LATE_SHARE = 1 / 8, 1 / 32
local SHORTEST_MS = 10 -- Less is mostly the rounding of timestamps.
local RECORD_OVERHEAD = 70 -- in a batch of its own
local BATCHED_OVERHEAD = 8
local RUN, RUN_BYTES = 32, 256 * 1024 -- the most that is read for a sample's size

---@class sediment.rate_sample
---@field offset integer
---@field time integer
---@field bytes number the mean of its record and the next few, since sizes vary

--- The size of an uncompressed record in a batch of its own.
---@param key? string
---@param value? string
---@param headers? string[][]
---@return integer
function write_rate.record_bytes(key, value, headers)
  local bytes = RECORD_OVERHEAD + #(key or "") + #(value or "")
  for _, header in ipairs(headers or {}) do
    bytes = bytes + #header[1] + #(header[2] or "") + 2
  end
  return bytes
end

--- The first offset on the local disk.
---@param stats sediment.partition_stats
---@return integer
function write_rate.start_of(stats)
  return math.max(stats.log_start_offset, stats.remote and stats.remote.local_start_offset or 0)
end

--- Calls `f` for each of some evenly sized ranges of offsets, `to` being exclusive.
---@param p integer
---@param first integer
---@param limit integer
---@param f fun(range: table) gets the options for topic:records
---@return string? code if records could not be read
function write_rate.each_stride(p, first, limit, f)
  local count = math.min(STRIDES, limit - first)
  local function edge(i) return first + math.floor((limit - first) * (i / count)) end
  for i = 1, count do
    local range = { partition = p, from = edge(i - 1), to = edge(i), isolation = "uncommitted" }
    local _, _, code = errors.catch(f, range)
    -- Retention may have moved the log start meanwhile.
    if code and code ~= "offset_out_of_range" then return code end
  end
end

-- Adds the first dated record of each stride, and the last record.
local function sample(samples, topic, p, first, limit)
  local function add(range)
    local undated, it, count, bytes = 0, nil, 0, 0
    for offset, key, value, time, headers in topic:records(range) do
      it = it or time >= 0 and { offset = offset, time = time } or nil
      if it then
        count, bytes = count + 1, bytes + write_rate.record_bytes(key, value, headers)
      else
        undated = undated + 1
      end
      if count == RUN or bytes > RUN_BYTES or undated > MOST_UNDATED then break end
    end
    if it then samples[#samples + 1], it.bytes = it, bytes / count end
  end
  return write_rate.each_stride(p, first, limit - 1, add)
    or write_rate.each_stride(p, math.max(first, limit - 1), limit, add)
end

--- The time that sorted timestamps cover. A gap near either end counts for no more than the longest
--- one between them, so that stray records add nothing, but nights and weekends do.
---@param times integer[]
---@return number milliseconds
local function covered(times)
  local gaps = #times - 1
  local first, last = 1 + math.ceil(gaps * EARLY_SHARE), gaps - math.ceil(gaps * LATE_SHARE)
  local longest, total = first <= last and 0 or math.huge, 0
  for i = first, last do longest = math.max(longest, times[i + 1] - times[i]) end
  for i = 1, gaps do total = total + math.min(longest, times[i + 1] - times[i]) end
  return total
end

-- How long all the records would take at the rate of the last day. It reaches back to a sample
-- before that day, so that a nightly or weekly batch is averaged over its period.
local function at_last_rate(times, weights)
  local all, last, ms = 0, 0, 0
  for i = #times - 1, 1, -1 do
    all = all + (weights and weights[i] or 1)
    if ms < NEARLY_A_DAY then last, ms = all, times[#times] - times[i] end
  end
  return ms >= NEARLY_A_DAY and ms * all / last or math.huge
end

-- The relative disk space of each sample's stride. Batching saves most of a small record's size,
-- and the partition's size shows by how much.
local function weights_of(samples, stats)
  local mean, weights = 0, {}
  for _, it in ipairs(samples) do mean = mean + it.bytes / #samples end
  local on_disk = stats.size / math.max(1, stats.log_end_offset - write_rate.start_of(stats))
  local saved = math.max(0, math.min(mean - on_disk, RECORD_OVERHEAD - BATCHED_OVERHEAD))
  for i, it in ipairs(samples) do weights[i] = it.bytes - saved end
  return weights
end

--- How long sorted timestamps of evenly spaced records take at their average rate, or at that of
--- their last day if it is higher, as it is after a quiet period.
---@param times integer[]
---@return number milliseconds
---@return number at_average_rate
function write_rate.span_of(times)
  local ms = covered(times)
  return math.min(ms, at_last_rate(times)), ms
end

--- In how much time each partition receives its local records, at most `held_ms`. Returns nil if
--- the topic's records cover too little time to tell a rate from a burst.
---@param topic sediment.topic
---@param partitions table<integer, table> of topic:stats
---@param held_ms number how long the topic keeps a record
---@return table<integer, number>? milliseconds by partition
---@return string? code if records could not be read
function write_rate.spans(topic, partitions, held_ms)
  local spans, all = {}, {}
  for p = 0, #partitions do
    local stats, samples, times = partitions[p], {}, {}
    local code = sample(samples, topic, p, write_rate.start_of(stats), stats.log_end_offset)
    if code then return nil, code end
    table.sort(samples, function(a, b)
      return a.time < b.time or a.time == b.time and a.offset < b.offset
    end)
    for i, it in ipairs(samples) do times[i], all[#all + 1] = it.time, it.time end
    spans[p] = math.min(write_rate.span_of(times), at_last_rate(times, weights_of(samples, stats)))
  end
  table.sort(all)
  local least, whole = math.max(1, math.min(HOUR, held_ms / 4)), covered(all)
  for p = 0, #partitions do whole = math.max(whole, spans[p]) end
  if whole < least then return nil end
  for p = 0, #partitions do
    spans[p] = math.min(held_ms, spans[p] >= least and spans[p] or whole)
  end
  return spans
end

--- The bytes per millisecond that a compacted partition received in its last `window_ms`. They are
--- counted by offsets, because compaction may have removed most of those records.
---@param topic sediment.topic
---@param p integer
---@param stats sediment.partition_stats
---@param window_ms number
---@return number? rate
---@return string? code if records could not be read
function write_rate.latest(topic, p, stats, window_ms)
  local start, limit, samples = write_rate.start_of(stats), stats.log_end_offset, {}
  local clean = math.min(math.max(start, stats.clean_offset), limit)
  local code = sample(samples, topic, p, start, clean) or sample(samples, topic, p, clean, limit)
  if code then return nil, code end
  local newest, first = -math.huge, nil
  for _, it in ipairs(samples) do newest = math.max(newest, it.time) end
  local last, count, bytes, before = nil, 0, 0, nil
  for _, it in ipairs(samples) do
    if it.time > newest - window_ms then
      first, last, count, bytes = first or it, it, count + 1, bytes + it.bytes
    elseif not first then
      before = it
    end
  end
  if not first or not last then return 0 end
  -- The samples may cover only a moment, but the window cannot hold more than the offsets since
  -- the last record before it.
  local rate = math.min((last.offset - first.offset) / math.max(SHORTEST_MS, newest - first.time),
    (limit - (before and before.offset or start)) / window_ms)
  if before then rate = math.max(rate, (last.offset - before.offset) / (newest - before.time)) end
  return rate * bytes / count
end

return write_rate
