-- How much more a compacted partition holds once its first keys with a ttl begin to expire.
local core = require "sediment.core"
local write_rate = require "sediment.admin.write_rate"

local ttl_growth = {}

local HOUR = 3600000
local RUN = 8 -- records that are read from each stride
local TOMBSTONE_FACTOR = 2.5 -- Once keys expire, their tombstones about double the offsets per day.

-- Each record stands for as many as its stride has left, judging by the gaps between the first few.
local function read_stride(topic, p, from, to)
  local run, reached = {}, to
  local range = { partition = p, from = from, to = to, isolation = "uncommitted" }
  for offset, key, value, time, headers in topic:records(range) do
    local deadline = value and time >= 0 and headers and core.deadline(headers)
    run[#run + 1] = {
      offset = offset, time = time, ttl = deadline and deadline - time, is_tombstone = not value,
      bytes = write_rate.record_bytes(key, value, headers),
    }
    if #run == RUN then
      reached = offset + 1
      break
    end
  end
  local first = run[1] and run[1].offset or from
  for _, it in ipairs(run) do it.bytes = it.bytes * (to - first) / (reached - first) end
  return run
end

-- Keys may have got their ttl only lately, so the older records without one are left out.
local function first_with_ttl(runs, start)
  for _, run in ipairs(runs) do
    for _, it in ipairs(run) do
      if it.ttl then return start end
      if not it.is_tombstone then start = it.offset + 1 end
    end
  end
  return start
end

---@class sediment.ttl_growth
---@field log number bytes of the log, as it is batched and compressed
---@field table number bytes of uncompressed records
---@field is_unknown? boolean if its keys are too young to extrapolate

--- Only the older half of the offsets counts: a key that is renewed has left it, and adds nothing.
---@param topic sediment.topic
---@param p integer
---@param stats sediment.partition_stats
---@return sediment.ttl_growth?
---@return string? code if records could not be read
function ttl_growth.of(topic, p, stats)
  local runs, start, limit = {}, write_rate.start_of(stats), stats.log_end_offset
  local code = write_rate.each_stride(start, limit, function(from, to)
    runs[#runs + 1] = read_stride(topic, p, from, to)
  end)
  if code then return nil, code end
  start = first_with_ttl(runs, start)
  local times, older, all_bytes, first = {}, {}, 0, nil
  for _, run in ipairs(runs) do
    if run[1] and run[1].offset >= start and run[1].time >= 0 then
      times[#times + 1], first = run[1].time, first or run[1].offset
    end
    for _, it in ipairs(run) do
      all_bytes = all_bytes + it.bytes
      if it.ttl and it.offset < (start + limit) / 2 then older[#older + 1] = it end
    end
  end
  table.sort(times)
  -- Expired keys have left no records, but their offsets show that the topic is older.
  local stretch = first and (limit - start) / (limit - first) or 0
  local span, whole_span = write_rate.span_of(times)
  local age = span * stretch
  local steady_ttl = math.min(whole_span * stretch, TOMBSTONE_FACTOR * age)
  local growth = { log = 0, table = 0 }
  for _, it in ipairs(older) do
    if it.ttl > steady_ttl and age < math.min(HOUR, it.ttl / 4) then
      growth.is_unknown = true
    elseif it.ttl > steady_ttl then
      growth.table = growth.table + 2 * it.bytes * (it.ttl / age - 1)
    end
  end
  growth.log = growth.table * math.min(1, stats.size / math.max(all_bytes, 1))
  return growth
end

return ttl_growth
