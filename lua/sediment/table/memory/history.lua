-- Reads the state of a topic at a past time: each key's last record up to that timestamp.
local core = require "sediment.core"
local record_size = require "sediment.topic.record_size"
local versions = require "sediment.table.rules.versions"

local history = {}

-- A tombstone is kept only if its key is in `rivals`, so that deleted keys take no memory.
local function scan(tbl, p, start, time, rivals, only_tombstones)
  local reader, message, code = tbl.log.reader(tbl.topic, p, start, false)
  if not reader then return nil, message, code end
  local found = { records = {}, last = -1, has_gap = false, later = math.huge }
  local expected, prefix = start, tbl.prefix or ""
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset and key then
      reader:close()
      return nil, key, value
    end
    local position = offset or reader:position() or expected
    found.has_gap = found.has_gap or position > expected
    found.position = position
    if not offset then break end
    if timestamp > time and offset == found.last + 1 then found.adjacent = offset end
    if timestamp <= time then
      found.last = offset
      if key and key:sub(1, #prefix) == prefix then
        local is_kept = value and not only_tombstones or not value and rivals[key]
        found.has_dropped = found.has_dropped or not is_kept
        if is_kept or found.records[key] then
          found.records[key] = is_kept and {
            partition = p, offset = offset, timestamp = timestamp, value = value,
            deadline = headers and core.deadline(headers),
          } or nil
        end
      end
    elseif offset < found.later then
      found.later, found.later_time = offset, timestamp
    end
    expected = offset + 1
    if tbl.pace then tbl.pace(record_size(key, value, headers)) end
  end
  reader:close()
  return found
end

-- A cluster does not report how far it has cleaned, but it never cleans within the lag.
local function cluster_bounds(tbl, found, now)
  local config, message, code = tbl.topic:config()
  if not config then return nil, message, code end
  if not tostring(config["cleanup.policy"]):find "compact" then return -1, 0 end
  local floor = found.adjacent ~= found.last + 1 and found.position > found.last + 1 and math.huge
    or -1
  local protected = now - (found.later_time or now) < config["min.compaction.lag.ms"]
  return floor, protected and found.later or math.huge
end

--- Returns what may have removed a record that the state needs, false, or nil, message, code.
local function loss(tbl, p, found, time, now)
  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p)
  if not start then return nil, log_end, floor end
  if start > 0 and time < now then return ("records before %.0f were deleted"):format(start) end
  -- Timestamps need not rise with offsets, so a gap anywhere can hide a record from that time.
  if not found.has_gap then return false end
  if not cleaned_end then
    local code
    floor, cleaned_end, code = cluster_bounds(tbl, found, now)
    if not floor then return nil, cleaned_end, code end
  end
  -- Removing a record is harmless only if the record that superseded it is not after `time`.
  local superseded_later = found.later < cleaned_end or cleaned_end > found.position
    and cleaned_end < math.huge
  if superseded_later or (floor > found.last and time < now) then
    return "compaction may have removed values from that time (see min.compaction.lag.ms)"
  end
  return false
end

-- Merges a partition into `winners`.
local function read_partition(tbl, p, time, now, winners, only_tombstones)
  local start, message, code = tbl.log.bounds(tbl.topic, p)
  local found, lost
  if start then found, message, code = scan(tbl, p, start, time, winners, only_tombstones) end
  if found then lost, message, code = loss(tbl, p, found, time, now) end
  if not found or lost == nil then return nil, message, code end
  if lost then
    local text = "the state of %s-%d at time %.0f is no longer available: %s"
    return nil, text:format(tbl.name, p, time, lost), "offset_out_of_range"
  end
  for key, version in pairs(found.records) do
    if not winners[key] or versions.beats(version, winners[key]) then winners[key] = version end
  end
  return math.max(start, found.last + 1), found.has_dropped
end

---@param tbl table the state table
---@param count integer its partitions
---@param time integer
---@param now integer
---@return table<string, sediment.table.version>? values
---@return any positions by partition, or the message
---@return string? code
function history.read(tbl, count, time, now)
  local winners, positions, again = {}, {}, {}
  for p = 0, count - 1 do
    local position, has_dropped, code = read_partition(tbl, p, time, now, winners)
    if not position then return nil, has_dropped, code end
    positions[p] = position
    if has_dropped and p < count - 1 then again[#again + 1] = p end
  end
  -- A dropped tombstone may beat a value from a partition that was read later.
  for _, p in ipairs(again) do
    local done, message, code = read_partition(tbl, p, time, now, winners, true)
    if not done then return nil, message, code end
  end
  for key, version in pairs(winners) do
    if not version.value or (version.deadline or math.huge) <= time then winners[key] = nil end
  end
  return winners, positions
end

--- Fails as `read` does if cleanup may have removed records of that state, but keeps no keys.
---@param tbl { log: table, topic: sediment.topic, name: string }
---@param count integer its partitions
---@param time integer
---@param now integer
---@return true?
---@return any message
---@return string? code
function history.verify(tbl, count, time, now)
  for p = 0, count - 1 do
    local done, message, code = read_partition(tbl, p, time, now, {}, true)
    if not done then return nil, message, code end
  end
  return true
end

return history
