-- How much more a compacted partition holds once its first keys with a ttl begin to expire, or its
-- first tombstones to be removed.
local core = require "sediment.core"
local expired = require "sediment.metadata.expired"
local write_rate = require "sediment.admin.disk.write_rate"

local ttl_growth = {}

local HOUR = 3600000
local RUN = 8 -- records that are read from each stride
local TOMBSTONE_FACTOR = 2.5 -- Once keys expire, their tombstones about double the offsets per day.
local FEW_BYTES = 4096 -- Some stray deletions are no load.

-- Each record stands for as many as its stride has left, judging by the gaps between the first few.
local function read_stride(topic, range)
  local run, reached = {}, range.to
  for offset, key, value, time, headers in topic:records(range) do
    local deadline = value and time >= 0 and headers and core.deadline(headers)
    run[#run + 1] = {
      offset = offset, time = time, ttl = deadline and deadline - time, is_tombstone = not value,
      bytes = write_rate.record_bytes(key, value, headers),
      tombstone_bytes = write_rate.record_bytes(key, nil, expired.HEADERS),
    }
    if #run == RUN then
      reached = offset + 1
      break
    end
  end
  local first = run[1] and run[1].offset or range.from
  for _, it in ipairs(run) do
    local count = (range.to - first) / (reached - first)
    it.bytes, it.tombstone_bytes = it.bytes * count, it.tombstone_bytes * count
  end
  return run
end

local function read_runs(topic, p, start, limit)
  local runs, bytes = {}, 0
  local code = write_rate.each_stride(p, start, limit, function(range)
    runs[#runs + 1] = read_stride(topic, range)
    for _, it in ipairs(runs[#runs]) do bytes = bytes + it.bytes end
  end)
  return runs, bytes, code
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

-- Returns the bytes that records with a `ttl` add, the bytes of those that are too young to tell,
-- and the bytes of the tombstones that they leave for `tombstone_ms`.
-- Only the older half of the offsets counts: a key that is renewed has left it, and adds nothing.
local function extrapolate(runs, start, limit, tombstone_ms)
  local times, older, first = {}, {}, nil
  for _, run in ipairs(runs) do
    if run[1] and run[1].offset >= start and run[1].time >= 0 then
      times[#times + 1], first = run[1].time, first or run[1].offset
    end
    for _, it in ipairs(run) do
      if it.ttl and it.offset < (start + limit) / 2 then older[#older + 1] = it end
    end
  end
  table.sort(times)
  -- Expired keys have left no records, but their offsets show that the topic is older.
  local stretch = first and (limit - start) / (limit - first) or 0
  local span, whole_span = write_rate.span_of(times)
  local age = span * stretch
  local steady_ttl = math.min(whole_span * stretch, TOMBSTONE_FACTOR * age)
  local bytes, tombstones, too_young = 0, 0, 0
  for _, it in ipairs(older) do
    if it.ttl > steady_ttl and age < math.min(HOUR, it.ttl / 4) then
      too_young = too_young + 2 * it.bytes
    elseif it.ttl > steady_ttl then
      bytes = bytes + 2 * it.bytes * (it.ttl / age - 1)
      tombstones = tombstones + 2 * it.tombstone_bytes * tombstone_ms / age
    end
  end
  return bytes, too_young, tombstones
end

-- The offset of the first tombstone, and that of the last run before it.
local function first_tombstone(runs)
  local before
  for _, run in ipairs(runs) do
    for _, it in ipairs(run) do
      if it.is_tombstone then return it.offset, before end
    end
    before = run[1] and run[1].offset or before
  end
  return nil, before
end

---@class sediment.ttl_growth
---@field log number bytes of the log, as it is batched and compressed
---@field table number bytes of uncompressed records
---@field is_unknown? boolean if its keys are too young to extrapolate

--- The growth of keys with a ttl.
---@param topic sediment.topic
---@param p integer
---@param stats sediment.partition_stats
---@param tombstone_ms number how long an expired key's tombstone is retained
---@return sediment.ttl_growth?
---@return string? code if records could not be read
function ttl_growth.of(topic, p, stats, tombstone_ms)
  local start, limit = write_rate.start_of(stats), stats.log_end_offset
  local runs, all_bytes, code = read_runs(topic, p, start, limit)
  if code then return nil, code end
  local bytes, too_young, tombstones =
    extrapolate(runs, first_with_ttl(runs, start), limit, tombstone_ms)
  local share = math.min(1, stats.size / math.max(all_bytes, 1))
  return { log = (bytes + tombstones) * share, table = bytes, is_unknown = too_young > 0 }
end

--- The growth of tombstones, each of which counts as a record with a ttl of `tombstone_ms`.
---@param topic sediment.topic
---@param p integer
---@param stats sediment.partition_stats
---@param tombstone_ms number
---@return sediment.ttl_growth?
---@return string? code if records could not be read
function ttl_growth.of_tombstones(topic, p, stats, tombstone_ms)
  local start, limit = write_rate.start_of(stats), stats.log_end_offset
  local runs, all_bytes, code = read_runs(topic, p, start, limit)
  local first, before = first_tombstone(runs)
  -- In an old topic they can all be in the last stride, so that part is sampled again.
  if not code and (before or first or start) > start then
    local _
    runs, _, code = read_runs(topic, p, before or first or start, limit)
    first = first_tombstone(runs) or first
  end
  if code then return nil, code end
  for _, run in ipairs(runs) do
    for _, it in ipairs(run) do it.ttl = it.is_tombstone and tombstone_ms or nil end
  end
  local bytes, too_young = extrapolate(runs, first or limit, limit, 0)
  local share = math.min(1, stats.size / math.max(all_bytes, 1))
  return { log = bytes * share, table = 0, is_unknown = too_young > FEW_BYTES }
end

---@param growth sediment.ttl_growth
---@return "extrapolated"|"unknown"|nil
function ttl_growth.kind(growth)
  return growth.is_unknown and "unknown" or growth.log > 0 and "extrapolated" or nil
end

--- Adds `more` to `sum`.
---@param sum sediment.ttl_growth
---@param more sediment.ttl_growth
function ttl_growth.add(sum, more)
  sum.log, sum.table = sum.log + more.log, sum.table + more.table
  sum.is_unknown = sum.is_unknown or more.is_unknown
end

return ttl_growth
