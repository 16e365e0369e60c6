-- Reads the state of a topic at a past time: each key's last record up to that timestamp.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local record_size = require "sediment.topic.record_size"
local versions = require "sediment.table.rules.versions"

local history = {}

local UNAVAILABLE = "the state of %s-%d at time %.0f is no longer available: %s"
local COMPACTED = "compaction may have removed values from that time (see min.compaction.lag.ms)"

local must = failures.must

---@class sediment.table.history_query
---@field tbl table
---@field time integer
---@field now integer
---@field winners table<string, sediment.table.version> of the partitions so far
---@field skips_values? boolean

--- What one partition has.
---@class sediment.table.history_scan
---@field records table<string, sediment.table.version>
---@field last integer the last offset that is not after the time
---@field later number the first offset that is
---@field later_time? integer its timestamp
---@field adjacent? integer the last such offset that directly follows an earlier record
---@field position integer where the reader has stopped
---@field has_gap boolean
---@field has_dropped? boolean a key's record was not kept

-- A tombstone is kept only if another partition has its key, so that deleted keys take no memory.
local function is_needed(query, key, value)
  if value then return not query.skips_values end
  return query.winners[key] ~= nil
end

local function add(query, found, p, offset, key, value, timestamp, headers)
  local prefix = query.tbl.prefix
  if not key then return end
  if prefix and key:sub(1, #prefix) ~= prefix then return end
  if is_needed(query, key, value) then
    found.records[key] = {
      partition = p, offset = offset, timestamp = timestamp, value = value,
      deadline = headers and core.deadline(headers),
    }
    return
  end
  found.has_dropped = true
  if found.records[key] then found.records[key] = nil end
end

---@return sediment.table.history_scan
local function scan(reader, query, p, start)
  local found = { records = {}, last = -1, has_gap = false, later = math.huge, position = start }
  local expected, pace = start, query.tbl.pace
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset then failures.check_read(key, value) end
    found.position = offset or reader:position() or expected
    if found.position > expected then found.has_gap = true end
    if not offset then return found end
    if timestamp <= query.time then
      found.last = offset
      add(query, found, p, offset, key, value, timestamp, headers)
    else
      if offset == found.last + 1 then found.adjacent = offset end
      if offset < found.later then found.later, found.later_time = offset, timestamp end
    end
    expected = offset + 1
    if pace then pace(record_size(key, value, headers)) end
  end
end

-- Returns bounds for a cluster's purge floor and cleaned end. It never cleans within the lag.
local function estimate_cleaning(query, found)
  local config = must(query.tbl.topic:config())
  if not tostring(config["cleanup.policy"]):find "compact" then return -1, 0 end
  local floor, cleaned_end = -1, math.huge
  local has_gap_after = found.adjacent ~= found.last + 1 and found.position > found.last + 1
  if has_gap_after then floor = math.huge end
  local later_age_ms = query.now - (found.later_time or query.now)
  local is_protected = later_age_ms < config["min.compaction.lag.ms"]
  if is_protected then cleaned_end = found.later end
  return floor, cleaned_end
end

-- Says what may have removed a record that the state needs.
local function loss(query, p, found)
  local start, _, floor, cleaned_end = backend.bounds(query.tbl, p)
  local is_past = query.time < query.now
  if start > 0 and is_past then return ("records before %.0f were deleted"):format(start) end
  -- Timestamps need not rise with offsets, so a gap anywhere can hide a record from that time.
  if not found.has_gap then return nil end
  if not cleaned_end then floor, cleaned_end = estimate_cleaning(query, found) end
  -- Removing a record is harmless only if the record that superseded it is not after the time.
  if found.later < cleaned_end then return COMPACTED end
  if cleaned_end > found.position and cleaned_end < math.huge then return COMPACTED end
  if floor > found.last and is_past then return COMPACTED end
  return nil
end

-- Merges a partition into the winners. Returns its position, and whether it has dropped a record.
local function read_partition(query, p)
  local tbl, winners = query.tbl, query.winners
  local start = backend.bounds(tbl, p)
  local reader = must(tbl.log.reader(tbl.topic, p, start, false))
  local found = failures.with_reader(reader, scan, query, p, start)
  local lost = loss(query, p, found)
  if lost then
    failures.fail("offset_out_of_range", UNAVAILABLE:format(tbl.name, p, query.time, lost))
  end
  for key, version in pairs(found.records) do
    if not winners[key] or versions.beats(version, winners[key]) then winners[key] = version end
  end
  return math.max(start, found.last + 1), found.has_dropped
end

---@param tbl table
---@param count integer its partitions
---@param time integer
---@param now integer
---@return table<string, sediment.table.version> values
---@return table<integer, integer> positions by partition
function history.read(tbl, count, time, now)
  local winners, positions, again = {}, {}, {}
  local query = { tbl = tbl, time = time, now = now, winners = winners }
  for p = 0, count - 1 do
    local position, has_dropped = read_partition(query, p)
    positions[p] = position
    if has_dropped and p < count - 1 then again[#again + 1] = p end
  end
  -- A dropped tombstone may beat a value from a partition that was read later.
  query.skips_values = true
  for _, p in ipairs(again) do read_partition(query, p) end
  for key, version in pairs(winners) do
    local had_expired = version.deadline and version.deadline <= time
    if had_expired or not version.value then winners[key] = nil end
  end
  return winners, positions
end

--- Fails as `read` does if cleanup may have removed records of that state, but keeps no keys.
---@param tbl { log: table, topic: sediment.topic, name: string }
---@param count integer its partitions
---@param time integer
---@param now integer
function history.verify(tbl, count, time, now)
  local query = { tbl = tbl, time = time, now = now, winners = {}, skips_values = true }
  for p = 0, count - 1 do read_partition(query, p) end
end

return history
