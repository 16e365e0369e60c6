-- Finds offsets, one for each partition, that no transaction straddles.
--
-- Kafka writes a transaction's markers to each partition on its own, and librdkafka does not tell
-- which records belong together. Only the log ends of a moment without open transactions are
-- therefore known to be a boundary.
local core = require "sediment.kafka.core"

local boundary = {}

local PAUSE_MAX_MS = 20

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
  if not reader then return nil, message, code end
  local offset
  repeat
    offset, message, code = reader:next()
    if offset == from then from = from + 1 end
  until from >= to or offset ~= from - 1
  reader:close()
  if not offset and message then return nil, message, code end
  return from >= to
end

-- The ends of a busy topic move between any two requests. A transaction that straddles `ends` had
-- written a record at or after them by the second request, or was still open. Once the stable
-- offsets have passed that request's, it has a marker after `ends`.
local function is_followed_by_plain_records(topic, ends)
  local later, message, code = core.ends(topic, #ends, true)
  local stable, last
  if later then stable, message, code = core.ends(topic, #ends, false) end
  if stable and not covers(stable, later) then return false end
  if stable then last, message, code = core.ends(topic, #ends, true) end
  if not last then return nil, message, code end
  for i, from in ipairs(ends) do
    local is_plain = last[i] <= from ---@type boolean?
    if not is_plain then is_plain, message, code = has_no_marker(topic, i - 1, from, last[i]) end
    if not is_plain then return is_plain, message, code end
  end
  return true
end

local function try(topic, positions, earlier)
  local stable, message, code = core.ends(topic, #positions, false)
  if not stable then return nil, message, code end
  if covers(positions, stable) then return stable, earlier end -- There is nothing to read.
  local ends
  ends, message, code = core.ends(topic, #positions, true)
  if not ends then return nil, message, code end
  local is_found = covers(stable, ends) ---@type boolean?
  if not is_found then is_found, message, code = is_followed_by_plain_records(topic, ends) end
  if is_found == nil then return nil, message, code end
  return is_found and ends, ends
end

--- Returns a boundary and the log ends that a table must see move before it looks again, false if
--- there was none in time, or a failure.
---@param topic any
---@param positions integer[] how far the table shows each partition
---@param patience_ms integer
---@return integer[]|false|nil, any, string?
function boundary.find(topic, positions, patience_ms)
  local store = core.store_of(topic)
  local until_ms = core.monotonic_ms() + math.min(patience_ms, core.timeout_ms(store) / 2)
  local ends, message, code = core.ends(topic, #positions, true)
  if not ends then return nil, message, code end
  if covers(positions, ends) then return ends, ends end
  local tries = 0
  local found
  repeat
    core.idle(store, math.min(math.floor(tries / 8), PAUSE_MAX_MS))
    tries = tries + 1
    found, ends, code = try(topic, positions, ends)
  until found ~= false or core.monotonic_ms() >= until_ms
  return found, ends, code
end

return boundary
