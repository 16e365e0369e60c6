-- Finds offsets, one for each partition, that no transaction straddles.
--
-- Kafka writes a transaction's markers to each partition on its own, and librdkafka does not tell
-- which records belong together. Only the log ends of a moment without open transactions are
-- therefore known to be a boundary.
local core = require "sediment.kafka.core"
local errors = require "sediment.base.errors"

local boundary = {}

local PAUSE_MAX_MS, TRIES_PER_MS = 20, 8

local must = errors.must

local function log_ends(topic, count) return must(core.ends(topic, count, true)) end

local function stable_ends(topic, count) return must(core.ends(topic, count, false)) end

local function covers(offsets, others)
  for i, offset in ipairs(others) do
    if offsets[i] < offset then return false end
  end
  return true
end

-- A marker takes an offset, and the reader skips it.
local function has_no_marker(topic, p, from, to)
  local reader, message, code = core.reader(topic, p, from, to)
  if code == "offset_out_of_range" then return false end
  must(reader, message, code)
  local offset
  repeat
    offset, message, code = reader:next()
    if offset ~= from then break end
    from = from + 1
  until from >= to
  reader:close()
  must(offset, message, code)
  return from >= to
end

-- The ends of a busy topic move between any two requests. A transaction that straddles `ends` had
-- written a record at or after them by the second request, or was still open. Once the stable
-- offsets have passed that request's, it has a marker after `ends`.
local function is_followed_by_plain_records(topic, ends)
  local later = log_ends(topic, #ends)
  if not covers(stable_ends(topic, #ends), later) then return false end
  local last = log_ends(topic, #ends)
  for i, from in ipairs(ends) do
    if last[i] > from and not has_no_marker(topic, i - 1, from, last[i]) then return false end
  end
  return true
end

local function try(topic, positions, earlier)
  local stable = stable_ends(topic, #positions)
  if covers(positions, stable) then return stable, earlier end -- There is nothing to read.
  local ends = log_ends(topic, #positions)
  if covers(stable, ends) or is_followed_by_plain_records(topic, ends) then return ends, ends end
  return false, ends
end

local function find(topic, positions, patience_ms)
  local store = core.store_of(topic)
  local until_ms = core.monotonic_ms() + math.min(patience_ms, core.timeout_ms(store) / 2)
  local ends = log_ends(topic, #positions)
  if covers(positions, ends) then return ends, ends end
  local tries = 0
  local found
  repeat
    core.idle(store, math.min(math.floor(tries / TRIES_PER_MS), PAUSE_MAX_MS))
    tries = tries + 1
    found, ends = try(topic, positions, ends)
  until found or core.monotonic_ms() >= until_ms
  return found, ends
end

--- Returns a boundary and the log ends that a table must see move before it searches again, false
--- if there was none in time, or a failure. It may run on a worker thread, so it raises none.
---@param topic any
---@param positions integer[] how far the table shows each partition
---@param patience_ms integer
---@return integer[]|false|nil, any, string?
function boundary.find(topic, positions, patience_ms)
  return errors.catch(find, topic, positions, patience_ms)
end

return boundary
