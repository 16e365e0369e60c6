-- Reads one partition of a source or a target (endpoint.lua) into record buffers.
local check = require "sediment.base.check"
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

-- Also returns a failure that comes after some records.
local function fill_from_log(range, buffer, room, bytes_left)
  local count, bytes, message, code = core.fill(range, buffer, room, bytes_left)
  if count == 0 and message then return nil, message, code end
  return count, bytes, nil, message and { message = message, code = code }
end

-- Calls a function that may need a block of a topic's remote tier. A directory has none.
local function call(topic, f, ...)
  if topic then return remote.call(topic, f, ...) end
  return f(...)
end

local function open_local(log, p, from, to)
  local topic, failure = log.topic, nil
  -- Otherwise the target could keep a value that a power failure takes from the source. A source
  -- that cannot be flushed must still be drained.
  if topic and must(topic:config())["cleanup.policy"]:find "compact" then waits.flush(topic, p) end
  local range = must(call(topic, core.range_reader, topic or log.partition, p, from, to))
  return {
    fill = function(_, ...)
      if failure then return nil, failure.message, failure.code end
      local count, bytes, code
      count, bytes, code, failure = call(topic, fill_from_log, range, ...)
      return count, bytes, code
    end,
    position = function() return range:position() end,
    close = function() range:close() end,
  }
end

-- For an endpoint that changes the records as its `copy_records` adds them to a buffer.
local function with_conversion(log, inner)
  local unconverted = core.buffer()
  return {
    fill = function(_, buffer, ...)
      unconverted:clear()
      local count, bytes, code = inner:fill(unconverted, ...)
      log.copy_records(buffer, unconverted)
      return count, bytes, code
    end,
    close = function()
      inner:close()
      unconverted:free()
    end,
  }
end

local function open_cluster(log, p, from, to)
  return must(require("sediment.kafka.core").reader(log.topic, p, from, to))
end

---@param log table
---@param p integer
---@param from integer
---@param to integer
---@return sediment.copy.reader
function reader.open(log, p, from, to)
  local open = log.is_cluster and open_cluster or open_local
  local inner = open(log, p, from, to)
  if log.copy_records then return with_conversion(log, inner) end
  return inner
end

--- The same as a function that is `fill` but raises, and that closes the reader at the end.
---@param log table
---@param p integer
---@param from integer
---@param to integer
---@return fun(buffer: any, room: integer, bytes_left: integer): integer, integer
function reader.filler(log, p, from, to)
  local inner = from < to and reader.open(log, p, from, to)
  return function(buffer, room, bytes_left)
    if not inner then return 0, 0 end
    local count, bytes, code = inner:fill(buffer, room, bytes_left)
    if not count or count == 0 then
      inner:close()
      inner = false
    end
    return must(count, bytes, code), bytes
  end
end

--- Calls `f(offset, key, value, timestamp, headers)` for the committed records of a partition.
--- Returns the offset that it has reached, which is before the end at an open transaction.
---@param topic any
---@param p integer
---@param from integer
---@param to? integer only on a cluster
---@param f function
---@return integer
function reader.scan(topic, p, from, to, f)
  local open = check.is_local(topic) and remote.reader or require("sediment.kafka.core").reader
  local inner = must(open(topic, p, from, to))
  local offset, key, value, timestamp, headers = inner:next()
  while offset do
    f(offset, key, value, timestamp, headers)
    offset, key, value, timestamp, headers = inner:next()
  end
  local reached = inner:position()
  inner:close()
  if key then errors.fail(value, key) end -- Without an offset, they are a message and a code.
  return reached
end

--- Gives a record buffer its codec, and returns the name. A local reader has noted that of the
--- batches, but not of the append buffer, which is compressed later. librdkafka does not report a
--- batch's codec at all, so records from a cluster get the cheapest one.
---@param records any
---@param config? table of the source
---@param is_cluster? boolean the source is
---@return string?
function reader.choose_codec(records, config, is_cluster)
  local name = config and config["compression.type"]
  if name == "producer" and is_cluster then name = "lz4" end
  return records:codec(name)
end

--- As `log:records`, but the iterator returns each record as a table.
---@param log table
---@param p integer
---@param from integer
---@param to integer
---@return function, nil, nil, any
function reader.records(log, p, from, to)
  local next_record, _, _, open = log:records(p, from, to)
  return function()
    local offset, key, value, timestamp, headers = next_record()
    if not offset then return nil end
    return { offset = offset, key = key, value = value, timestamp = timestamp, headers = headers }
  end, nil, nil, open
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
  for record in reader.records(log, p, offset, offset + 1) do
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
  local described = { start = log:earliest(p), log_end = log:latest(p, offset) }
  function described.digest_at(at)
    local digest = reader.digest_at(log, p, at, times)
    if not digest then described.start = log:earliest(p) end
    return digest
  end
  return described
end

return reader
