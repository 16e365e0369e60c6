-- Checks by topic/position.lua that a log is still the one that a table has read. A cluster's
-- handle knows its topic only by name, and any log may have been rolled back or restored.
--
-- A table asks for the topic id before it reads, so its records are never from an earlier topic
-- than that id. Without ids, and for rollbacks, it compares the last record that it has applied.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local position = require "sediment.topic.position"

local same_log = {}

local VERIFY_MS = 1000 -- An update repeats each of the two checks after this time.
local OLD_RECORDS = 64

local must = failures.must

--- Makes the next update do both checks.
---@param tbl table
function same_log.demand(tbl) tbl.verified_ms, tbl.identified_ms = -math.huge, -math.huge end

--- Makes it do the cheapest one that shows a recreated topic.
---@param tbl table
function same_log.demand_identity(tbl)
  if tbl.log_id then tbl.identified_ms = -math.huge else tbl.verified_ms = -math.huge end
end

-- ---- topic ids ----

--- Asks for the id that the topic has now.
---@param tbl table
---@return string|false id false if the log reports none
function same_log.ask_for_id(tbl)
  if not tbl.log.topic_id then return false end
  local asked_ms = core.monotonic_ms()
  tbl.log_id, tbl.identified_ms = must(tbl.log.topic_id(tbl.topic)), asked_ms
  return tbl.log_id
end

local function is_id_recent(tbl)
  if tbl.identified_ms == -math.huge then return false end
  local now = core.monotonic_ms()
  local is_polled = tbl.verified_ms > now -- The idle poller checks it meanwhile.
  return is_polled or now - tbl.identified_ms < VERIFY_MS
end

--- Whether the topic has another id now than a known one.
---@param earlier string|false
---@param id string|false
---@return boolean
function same_log.is_other_id(earlier, id)
  return position.is_other_topic(earlier or nil, id or nil)
end

--- Whether the topic has been recreated since it had that id.
---@param tbl table
---@param id string|false
---@return boolean
function same_log.is_replaced(tbl, id)
  if not id then return false end
  -- Another process may have seen a later id than this one has, so a difference is confirmed.
  if is_id_recent(tbl) and not same_log.is_other_id(id, tbl.log_id) then return false end
  return same_log.is_other_id(id, same_log.ask_for_id(tbl))
end

-- ---- records ----

--- Whether an update should compare a record with the log.
---@param tbl table
---@return boolean
function same_log.is_due(tbl) return core.monotonic_ms() - tbl.verified_ms >= VERIFY_MS end

--- The digest of a record, without the headers, which tables do not keep.
---@param key? string
---@param value? string
---@param timestamp integer
---@return string
function same_log.digest_of(key, value, timestamp)
  return position.digest { key = key, value = value, timestamp = timestamp }
end

--- Whether a record that was read again is the `last` one that the table has applied.
---@param last { offset: integer, key: string?, value: string?, timestamp: integer }
---@param key? string
---@param value? string
---@param timestamp integer
---@return boolean
function same_log.is_same_record(last, key, value, timestamp)
  local offset, digest = last.offset, same_log.digest_of(last.key, last.value, last.timestamp)
  local at = { offset = offset + 1, fingerprints = { { offset = offset, digest = digest } } }
  local function digest_at() return same_log.digest_of(key, value, timestamp) end
  local log = { start = offset, log_end = offset + 1, digest_at = digest_at }
  return position.check(at, log) == "same"
end

local function first_result(reader, f)
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset then return failures.check_read(key, value) end
    local result = f(offset, key, value, timestamp, headers)
    if result ~= nil then return result end
  end
end

local function search(tbl, p, from, to, f)
  local reader = must(tbl.log.reader(tbl.topic, p, from, false, to, tbl.keep_lease))
  return failures.with_reader(reader, first_result, f)
end

--- Returns the first result of `f(offset, key, value, timestamp, headers)` that is not nil. It
--- returns nil at the end of the range, and if the log start has passed the range's.
---@param tbl table
---@param p integer
---@param from integer
---@param to? integer
---@param f function
---@return any
function same_log.search(tbl, p, from, to, f)
  local result, message, code = failures.catch(search, tbl, p, from, to, f)
  if code == "offset_out_of_range" then return nil end
  return must(result, message, code)
end

-- Compaction leaves an offset without a record, but so does another topic's commit marker. The
-- oldest records of a compacted log are mostly live, so the table must have one of them.
local function shares_old_record(tbl, source, p, start, stop)
  local left = OLD_RECORDS
  return same_log.search(tbl, p, start, nil, function(offset, key, value, timestamp)
    if key and value then
      local own, own_offset, own_timestamp, own_p = source:entry(key)
      local is_same_place = own_p == p and own_offset == offset
      local is_same_content = own_timestamp == timestamp and own == value
      if is_same_place and is_same_content then return true end
    end
    left = left - 1
    if left == 0 or offset + 1 >= stop then return false end
  end) == true
end

--- Whether the log still has the last record that `source` has applied from partition `p`.
---@param tbl table
---@param source table a map or an overlay
---@param p integer
---@param last sediment.fingerprint
---@param digest_of fun(key: string?, value: string?, timestamp: integer?): string as in `last`
---@return boolean
function same_log.has_record(tbl, source, p, last, digest_of)
  local start, log_end, _, cleaned_end = backend.bounds(tbl, p)
  if last.offset < start then return true end
  local digest
  if last.offset < log_end then
    digest = same_log.search(tbl, p, last.offset, nil, function(offset, key, value, timestamp)
      return offset == last.offset and digest_of(key, value, timestamp)
    end)
  end
  local verdict = position.check({ offset = last.offset + 1, fingerprints = { last } }, {
    start = start, log_end = log_end,
    may_have_gaps = not cleaned_end or last.offset < cleaned_end,
    digest_at = function() return digest or nil end,
  })
  if verdict ~= "unknown" then return verdict == "same" end
  return cleaned_end ~= false or shares_old_record(tbl, source, p, start, last.offset)
end

local function hash_text(hash) return ("%020.0f"):format(hash) end

--- As has_record, for the table's file, which has a hash of that record.
---@param tbl table
---@param p integer
---@param offset integer
---@param hash integer
---@return boolean
function same_log.matches_file(tbl, p, offset, hash)
  local map, last = tbl.map, { offset = offset, digest = hash_text(hash) }
  return same_log.has_record(tbl, map, p, last, function(key, value, timestamp)
    return hash_text(map:hash(key, value, timestamp))
  end)
end

--- For a table that has reached an offset without finding a record, as among aborted ones.
---@param tbl table
---@param p integer
---@param reached integer
---@return boolean
function same_log.has_none_before(tbl, p, reached)
  local start = backend.bounds(tbl, p)
  if reached <= start then return true end
  return same_log.search(tbl, p, start, nil, function(offset) return offset >= reached end) ~= false
end

return same_log
