-- Checks that a log is still the one that a shared table was read from. A cluster reports no topic
-- ids, and a local log may have been restored from a copy.
local same_log = {}

local SAMPLE = 64

-- Returns the offset, key, value and timestamp of the first record from `offset` on that `accept`
-- takes; false if there is none; or nil, message, code.
local function find(tbl, p, offset, accept)
  local reader, message, code =
    tbl.log.reader(tbl.topic, p, offset, false, nil, tbl.keep_lease)
  if not reader then return nil, message, code end
  local found, key, value, timestamp
  repeat
    found, key, value, timestamp = reader:next()
  until not found or accept(found, key, value, timestamp)
  reader:close()
  if not found and key then return nil, key, value end
  return found or false, key, value, timestamp
end

local function any() return true end

-- Compaction leaves an offset without a record, but so does another topic's commit marker. The
-- oldest records of a compacted log are mostly live, so the table must have one of them.
local function shares_old_record(tbl, p, start, stop, source)
  local left, is_shared = SAMPLE, false
  local found, message, code = find(tbl, p, start, function(offset, key, value, timestamp)
    local own, own_offset, own_timestamp, own_p
    if key and value and not tbl.closed then
      own, own_offset, own_timestamp, own_p = source:entry(key)
    end
    is_shared = own_p == p and own_offset == offset and own_timestamp == timestamp and own == value
    left = left - 1
    return is_shared or left == 0 or offset + 1 >= stop
  end)
  if found == nil then return nil, message, code end
  return is_shared
end

--- Whether the log still has the last record that `source` has applied from partition `p`.
---@param tbl table
---@param source table a map or an overlay
---@param p integer
---@param offset integer
---@param is_same fun(key: string?, value: string?, timestamp: integer?): boolean
---@return boolean?, string?, string?
function same_log.has_record(tbl, source, p, offset, is_same)
  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p)
  if not start then return nil, log_end, floor end
  if offset < start or offset >= log_end then return offset < start end
  local found, key, value, timestamp = find(tbl, p, offset, any)
  if found == nil then return value == "offset_out_of_range" or nil, key, value end
  if found == offset then return is_same(key, value, timestamp) end
  if cleaned_end then return offset < cleaned_end end
  return shares_old_record(tbl, p, start, offset, source)
end

--- For a table that has reached `position` without finding a record, as among aborted ones.
---@param tbl table
---@param p integer
---@param position integer
---@return boolean?, string?, string?
function same_log.has_none_before(tbl, p, position)
  local start, log_end, floor = tbl.log.bounds(tbl.topic, p)
  if not start then return nil, log_end, floor end
  if position <= start then return true end
  local found, message, code = find(tbl, p, start, any)
  if found == nil then return code == "offset_out_of_range" or nil, message, code end
  return not found or found >= position
end

--- As has_record, for the table's file, which has a hash of that record.
---@param tbl table
---@param p integer
---@param offset integer
---@param hash integer
---@return boolean?, string?, string?
function same_log.matches_file(tbl, p, offset, hash)
  local map = tbl.map
  return same_log.has_record(tbl, map, p, offset, function(key, value, timestamp)
    return map:hash(key, value, timestamp) == hash
  end)
end

return same_log
