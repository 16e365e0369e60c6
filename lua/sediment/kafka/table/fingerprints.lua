-- Without topic ids, a saved table is compared with a few places across its topic. A topic that was
-- reloaded from a corrected file often ends with the same records.
local failures = require "sediment.table.update.failures"
local position = require "sediment.topic.position"
local same_log = require "sediment.table.update.same_log"

local fingerprints = {}

-- Each place costs a fetch, so their number does not grow with the partitions.
local PLACES, RECORDS = 4, 32

---@type table<table, { total: integer, fingerprints: table }> by table
local taken = setmetatable({}, { __mode = "k" })

---@alias sediment.table.sample_range { p: integer, from: integer, to: integer }

--- Returns short ranges at even distances, as if the partitions were one log.
---@param ranges sediment.table.sample_range[]
---@return sediment.table.sample_range[]
local function spread(ranges)
  local total, places, before = 0, {}, 0
  for _, range in ipairs(ranges) do total = total + range.to - range.from end
  local count = math.min(PLACES, total)
  for _, range in ipairs(ranges) do
    local length = range.to - range.from
    for i = 0, count - 1 do
      local at = math.floor(total * i / count) - before
      if at >= 0 and at < length then
        local from = range.from + at
        places[#places + 1] = { p = range.p, from = from, to = math.min(range.to, from + RECORDS) }
      end
    end
    before = before + length
  end
  return places
end

-- As same_log.search, in the part of a range that the log has.
local function search(tbl, range, f)
  local start, log_end, code = tbl.log.bounds(tbl.topic, range.p)
  if code == "unknown_partition" then return nil end
  failures.must(start, log_end, code)
  local from, to = math.max(start, range.from), math.min(log_end, range.to)
  if from >= to then return nil end
  return same_log.search(tbl, range.p, from, to, f)
end

--- The fingerprint of the first record in a range, if it has one.
---@param tbl table
---@param range sediment.table.sample_range
---@return sediment.fingerprint?
function fingerprints.first_in(tbl, range)
  return search(tbl, range, function(offset, key, value, timestamp, headers)
    if offset >= range.to then return false end
    return position.fingerprint {
      offset = offset, key = key, value = value, timestamp = timestamp, headers = headers,
    }
  end) or nil
end

--- Returns the fingerprints for the snapshot of an in-memory table, by partition.
---@param tbl table
---@return table<integer, sediment.fingerprint[]>
function fingerprints.take(tbl)
  local ranges, total = {}, 0
  for p = 0, tbl.partitions - 1 do
    local from, to = tbl.starts[p] or 0, tbl.positions[p] or 0
    if from < to then ranges[#ranges + 1], total = { p = p, from = from, to = to }, total + to end
  end
  -- Each costs a batch, so they are renewed only once the log has doubled. If the topic is
  -- recreated meanwhile, the old ones cause one needless rebuild.
  local kept = taken[tbl]
  if kept and total < 2 * kept.total then return kept.fingerprints end
  local by_partition = {}
  for _, place in ipairs(spread(ranges)) do
    local list = by_partition[place.p] or {}
    by_partition[place.p], list[#list + 1] = list, fingerprints.first_in(tbl, place)
  end
  taken[tbl] = { total = total, fingerprints = by_partition }
  return by_partition
end

local function has_build(map, build) return select(3, map:count()) == build end

-- A key that is absent or has a later record proves nothing.
local function contradicts(map, p, offset, key, value, timestamp)
  if not (key and value) then return false end
  local own, own_offset, own_timestamp, own_p = map:entry(key)
  if not own or own_p ~= p or own_offset > offset then return false end
  return own_offset < offset or own ~= value or own_timestamp ~= timestamp
end

--- Whether the log contradicts a shared table. Its file has each key's record, so it needs no saved
--- fingerprints.
---@param tbl table
---@param count integer of partitions
---@param build integer the one that is being updated
---@return boolean
function fingerprints.differ_from_file(tbl, count, build)
  local map, ranges = tbl.map, {}
  -- During a rebuild, reads return the previous file, which is already known to be outdated.
  if not has_build(map, build) then return false end
  for p = 0, count - 1 do
    local reached, _, start = map:position(p)
    if reached and start >= 0 and start < reached then
      ranges[#ranges + 1] = { p = p, from = start, to = reached }
    end
  end
  for _, place in ipairs(spread(ranges)) do
    local differs = search(tbl, place, function(offset, ...)
      if offset >= place.to then return false end
      -- Another process may have begun a rebuild, which has not reached this record.
      if contradicts(map, place.p, offset, ...) and has_build(map, build) then return true end
    end)
    if differs then return true end
  end
  return false
end

return fingerprints
