-- Compares a saved table with a few places across its topic. A cluster reports no topic ids, and a
-- topic that was reloaded from a corrected file often ends with the same records.
local core = require "sediment.core"

local samples = {}

-- Each place costs a fetch, so their number does not grow with the partitions.
local PLACES, RECORDS = 4, 32

---@type table<table, { total: integer, words: string[] }> by table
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

--- Returns the first true result of `f(offset, key, value, timestamp, headers)` in a range, false
--- if there is none, or nil, message, code.
---@param tbl table
---@param range sediment.table.sample_range
---@param f function
---@return any, string?, string?
local function search(tbl, range, f)
  local start, log_end, code = tbl.log.bounds(tbl.topic, range.p)
  if code == "unknown_partition" then return false end
  if not start then return nil, log_end, code end
  local from, to = math.max(start, range.from), math.min(log_end, range.to)
  if from >= to then return false end
  local reader, message
  reader, message, code = tbl.log.reader(tbl.topic, range.p, from, false, to)
  if not reader then return nil, message, code end
  local result, offset, key, value, timestamp, headers
  repeat
    offset, key, value, timestamp, headers = reader:next()
    result = offset and offset < to and f(offset, key, value, timestamp, headers)
  until result or not offset
  reader:close()
  if not offset and key and value ~= "offset_out_of_range" then return nil, key, value end
  return result or false
end

local function word_of(p, offset, key, value, timestamp, headers)
  local record = { key = key, value = value, timestamp = timestamp, headers = headers }
  return ("%d:%.0f:%s"):format(p, offset, core.digest("", { record }, true))
end

--- Returns words of the form PARTITION:OFFSET:DIGEST for the snapshot of an in-memory table.
---@param tbl table
---@param count integer of partitions
---@return string[]?, string?, string?
function samples.take(tbl, count)
  local ranges, words = {}, {}
  for p = 0, count - 1 do
    local from, to = tbl.starts[p] or 0, tbl.positions[p] or 0
    if from < to then ranges[#ranges + 1] = { p = p, from = from, to = to } end
  end
  local total = 0
  for _, range in ipairs(ranges) do total = total + range.to end
  -- Each costs a batch, so they are renewed only once the log has doubled. If the topic is
  -- recreated meanwhile, the old ones cause one needless rebuild.
  local kept = taken[tbl]
  if kept and total < 2 * kept.total then return kept.words end
  for _, place in ipairs(spread(ranges)) do
    local word, message, code = search(tbl, place, function(...) return word_of(place.p, ...) end)
    if word == nil then return nil, message, code end
    words[#words + 1] = word or nil
  end
  taken[tbl] = { total = total, words = words }
  return words
end

--- Whether the log has another record than a word of `take` describes. A missing one proves
--- nothing, because compaction removes records.
---@param tbl table
---@param text string
---@return boolean?, string?, string?
function samples.differ(tbl, text)
  for word, partition, offset in text:gmatch "((%d+):(%d+):%x+)" do
    local p, from = tonumber(partition), tonumber(offset)
    local range = { p = p, from = from, to = from + 1 }
    local differs, message, code =
      search(tbl, range, function(...) return word_of(p, ...) ~= word end)
    if differs ~= false then return differs, message, code end
  end
  return false
end

--- As `differ`, for a shared table. Its file has each key's record, so it needs no saved samples.
--- A key that is absent or has a later record proves nothing.
---@param tbl table
---@param count integer of partitions
---@param build integer the one that is being updated
---@return boolean?, string?, string?
function samples.differ_from_file(tbl, count, build)
  local map, ranges = tbl.map, {}
  -- During a rebuild, reads return the previous file, which is already known to be outdated.
  if select(3, map:count()) ~= build then return false end
  for p = 0, count - 1 do
    local position, _, start = map:position(p)
    if position and start >= 0 and start < position then
      ranges[#ranges + 1] = { p = p, from = start, to = position }
    end
  end
  for _, place in ipairs(spread(ranges)) do
    local differs, message, code = search(tbl, place, function(offset, key, value, timestamp)
      if not (key and value) or tbl.closed then return false end
      local own, own_offset, own_timestamp, own_p = map:entry(key)
      if not own or own_p ~= place.p or own_offset > offset then return false end
      -- Another process may have begun a rebuild, which has not reached this record.
      return (own_offset < offset or own ~= value or own_timestamp ~= timestamp)
        and select(3, map:count()) == build
    end)
    if differs ~= false then return differs, message, code end
  end
  return false
end

return samples
