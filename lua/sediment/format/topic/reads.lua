-- The methods `records` and `record` with formats. Each function gets the method that reads bytes.
local check = require "sediment.base.check"
local codec = require "sediment.format.topic.codec"
local errors = require "sediment.base.errors"
local lazy = require "sediment.base.lazy"
local usage = require "sediment.base.usage"
local watched_writes = require "sediment.base.watched_writes"

local number_texts = lazy.require "sediment.format.number_texts"

local reads = {}

local RECORD_OPTIONS = { format = true, key_format = true }

local pcall = pcall

local function place_of(log, p, offset)
  if getmetatable(log).__name == "sediment.partition" then return ("offset %.0f"):format(offset) end
  return ("topic '%s', partition %.0f, offset %.0f"):format(watched_writes.name_of(log), p, offset)
end

-- `partition` is that of a read whose iterator does not return one.
local function decoding(read, formats, log, partition)
  local decode_key, decode_value = formats.decode_key, formats.decode_value
  local function fail(part, bytes, raised, p, offset)
    codec.fail(formats, part, bytes, raised, place_of(log, p or partition, offset))
  end
  return function()
    local offset, key, value, timestamp, headers, p = read()
    if not offset then return nil end
    if decode_key and key then
      local ok, decoded = pcall(decode_key, key)
      if not ok then fail("key", key, decoded, p, offset) end
      key = decoded
    end
    if decode_value and value then
      local ok, decoded = pcall(decode_value, value)
      if not ok then fail("value", value, decoded, p, offset) end
      value = decoded
    end
    if p then return offset, key, value, timestamp, headers, p end
    return offset, key, value, timestamp, headers
  end
end

-- A search for a tuple that finds nothing is repeated with numbers in the place of text.
local function checking_text_ids(read, records, log, options)
  local is_first = true
  local function check_first(offset, ...)
    local is_missed = is_first and not offset
    is_first = false
    for _, variant in ipairs(is_missed and number_texts.variants(options.key) or {}) do
      for _ in records(log, check.copy_with(options, "key", variant)) do
        usage.raise(number_texts.problem(watched_writes.name_of(log), variant))
      end
    end
    return offset, ...
  end
  return function() return check_first(read()) end
end

---@param records function
---@param log any a raw topic or a standalone partition
---@param given any the options
---@param declared? sediment.format.codec
---@return function, nil, nil, any
function reads.records(records, log, given, declared)
  local formats, options = codec.override(declared or codec.NONE, "records", 1, given)
  local partition = 0
  if type(options) == "table" then
    local key = codec.encode(formats.encode_key, options.key, "records", 1, "key")
    options, partition = check.copy_with(options, "key", key), tonumber(options.partition) or 0
  end
  local read, _, _, reader = usage.pass("records", pcall(records, log, options))
  if not (formats.decode_key or formats.decode_value) then return read, nil, nil, reader end
  local is_search = formats.key_format == "tuple" and type(options) == "table" and options.key
  if is_search and not options.follow then read = checking_text_ids(read, records, log, options) end
  return decoding(read, formats, log, partition), nil, nil, reader
end

local function decode_record(record, formats, log)
  local function read() return record.offset, record.key, record.value end
  local _, key, value = decoding(read, formats, log, record.partition)()
  record.raw_key, record.raw_value, record.key, record.value = record.key, record.value, key, value
  return record
end

---@param read_record function
---@param log any a raw topic or a standalone partition
---@param offset any
---@param p any
---@param options any
---@param declared? sediment.format.codec
---@return sediment.record?, string?, string?
function reads.record(read_record, log, offset, p, options, declared)
  if options ~= nil then usage.check_options("record", 3, options, RECORD_OPTIONS) end
  local formats = codec.override(declared or codec.NONE, "record", 3, options)
  local record, message, code = usage.pass("record", pcall(read_record, log, offset, p))
  if message then return nil, message, code end
  if not record then return nil end
  return errors.catch(decode_record, record, formats, log)
end

return reads
