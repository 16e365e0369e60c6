-- Reads one partition of either end of a copy or a mirror (ends.lua).
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local remote = require "sediment.local.remote"
local waits = require "sediment.local.waits"

local must = errors.must

local reader = {}

--- `fill` adds up to `room` records to a record buffer, and stops once they have `bytes_left`
--- bytes. It returns their number, which is 0 only at the end, and their size; or nil, message and
--- code. The records before a failure come first.
---@class sediment.copy.reader
---@field fill fun(self, buffer: any, room: integer, bytes_left: integer): integer?, any, string?
---@field position? fun(self): integer?
---@field close fun(self)

local function fill_from_log(range, buffer, room, bytes_left)
  local count, bytes, message, code = core.fill(range, buffer, room, bytes_left)
  if count == 0 and message then return nil, message, code end
  return count, bytes, nil, message and { message, code }
end

local function open_local(log, p, from, to)
  local topic, failure = log.topic, nil
  local function call(...)
    if topic then return remote.call(topic, ...) end
    return (...)(select(2, ...))
  end
  -- Otherwise the target could keep a value that a power failure takes from the source. A source
  -- that cannot be flushed must still be drained.
  if topic and must(topic:config())["cleanup.policy"]:find "compact" then waits.flush(topic, p) end
  local range = must(call(core.range_reader, topic or log.partition, p, from, to))
  return {
    fill = function(_, ...)
      if failure then return nil, failure[1], failure[2] end
      local count, bytes, code
      count, bytes, code, failure = call(fill_from_log, range, ...)
      return count, bytes, code
    end,
    position = function() return range:position() end,
    close = function() range:close() end,
  }
end

-- For an end that changes the records as `copy_records` adds them to a buffer.
local function changing(log, open)
  local read = core.buffer()
  local function fill(_, buffer, ...)
    read:clear()
    local count, bytes, code = open:fill(read, ...)
    log.copy_records(buffer, read)
    return count, bytes, code
  end
  return { fill = fill, close = function() open:close() read:free() end }
end

---@param log table
---@param p integer
---@param from integer
---@param to integer
---@return sediment.copy.reader
function reader.open(log, p, from, to)
  local open = not log.is_cluster and open_local(log, p, from, to)
    or must(require("sediment.kafka.core").reader(log.topic, p, from, to))
  return log.copy_records and changing(log, open) or open
end

--- The same as a function that is `fill` but raises, and that closes the reader at the end.
---@param log table
---@param p integer
---@param from integer
---@param to integer
---@return fun(buffer: any, room: integer, bytes_left: integer): integer, integer
function reader.filler(log, p, from, to)
  local open = from < to and reader.open(log, p, from, to)
  return function(buffer, room, bytes_left)
    if not open then return 0, 0 end
    local count, bytes, code = open:fill(buffer, room, bytes_left)
    if not count or count == 0 then open = open:close() and false end
    must(count, bytes, code)
    return count --[[@as integer]], bytes
  end
end

--- The digest of the record at an offset, or nil if there is none.
---@param log table
---@param p integer
---@param offset integer
---@param times boolean whether its timestamp counts
---@return string?
function reader.digest_at(log, p, offset, times)
  if offset < log:earliest(p) then return nil end
  local digest
  for _, key, value, timestamp, headers in log:records(p, offset, offset + 1) do
    local record = { key = key, value = value, timestamp = timestamp, headers = headers }
    digest = core.digest("", { record }, times)
  end
  return digest
end

--- Describes a partition for the check of topic/position.lua.
---@param log table
---@param p integer
---@param offset integer of the position; a broker that has just come back may report an older end
---@param times boolean whether timestamps count
---@return sediment.position.log
function reader.position_log(log, p, offset, times)
  return {
    start = log:earliest(p),
    log_end = log:latest(p, offset),
    digest_at = function(at) return reader.digest_at(log, p, at, times) end,
  }
end

return reader
