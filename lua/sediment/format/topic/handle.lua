-- The handle of a topic that declares a format. It stands in for a handle of the stored bytes,
-- `raw`, encodes the arguments of appends, and decodes what reads return. So it works for every
-- kind of handle, and the others do not pay for it.
local check = require "sediment.base.check"
local codec = require "sediment.format.topic.codec"
local reads = require "sediment.format.topic.reads"

local formatted = {}

---@class sediment.format.topic
---@field raw any
---@field codec sediment.format.codec
local Topic, Methods = { __name = "sediment.topic" }, {}
Topic.__index = Methods

local encode, relay_to = codec.encode, check.relay_to
local getmetatable, pcall, type = getmetatable, pcall, type

local function check_receiver(self, method)
  if getmetatable(self) ~= Topic then check.bad_receiver(self, Topic.__name, method, 3) end
end

-- ---- appending ----

--- Returns the arguments of an append for the raw handle.
---@param self sediment.format.topic
---@param method string
---@param first integer the position of the key among the arguments
---@return any key, any value, any options
local function encode_append(self, method, first, key, value, options)
  local formats = self.codec
  if options ~= nil then formats, options = codec.override(formats, method, first + 2, options) end
  if formats.encode_key then key = encode(formats.encode_key, key, method, first, "key") end
  return key, encode(formats.encode_value, value, method, first + 1, "value"), options
end
formatted.encode_append = encode_append

for _, name in ipairs { "append", "append_async" } do
  Methods[name] = function(self, key, value, options)
    if getmetatable(self) ~= Topic then check.bad_receiver(self, Topic.__name, name, 2) end
    local raw = self.raw
    key, value, options = encode_append(self, name, 1, key, value, options)
    return relay_to(2, name, pcall(raw[name], raw, key, value, options))
  end
end

-- The raw handle rejects whatever is not a list of records.
local function encode_batch(formats, records)
  if type(records) ~= "table" then return records end
  local encoded = {}
  for i, record in pairs(records) do
    if type(record) == "table" then
      local value = encode(formats.encode_value, record.value, "append_batch", 1, "value", i)
      record = check.copy_with(record, "value", value)
      record.key = encode(formats.encode_key, record.key, "append_batch", 1, "key", i)
    end
    encoded[i] = record
  end
  return encoded
end

function Methods:append_batch(records, given)
  check_receiver(self, "append_batch")
  local raw, formats, options = self.raw, codec.override(self.codec, "append_batch", 2, given)
  records = encode_batch(formats, records)
  return relay_to(2, "append_batch", pcall(raw.append_batch, raw, records, options))
end

-- ---- reading ----

function Methods:records(options)
  check_receiver(self, "records")
  return reads.records(self.raw.records, self.raw, options, self.codec)
end

function Methods:record(offset, p, options)
  check_receiver(self, "record")
  return reads.record(self.raw.record, self.raw, offset, p, options, self.codec)
end

-- ---- the other methods ----

function Methods:erase(keys, options)
  check_receiver(self, "erase")
  local raw, key_format = self.raw, self.codec.key_format
  if options == nil then options = {} end
  if key_format and type(options) == "table" and options.key_format == nil then
    options = check.copy_with(options, "key_format", key_format)
  end
  return relay_to(2, "erase", pcall(raw.erase, raw, keys, options))
end

-- api/methods.lua lists the methods, but it belongs to a higher layer.
local FORWARDED = [[alter compact config delete_records describe earliest explain flush latest
  offset_for_time partitions retain roll segments stats wait]]

for name in FORWARDED:gmatch "%S+" do
  Methods[name] = function(self, ...)
    check_receiver(self, name)
    return relay_to(2, name, pcall(self.raw[name], self.raw, ...))
  end
end

function Topic:__tostring() return tostring(self.raw) end

function Topic:__close()
  local close = getmetatable(self.raw).__close
  if close then close(self.raw) end
end

-- ---- creating ----

--- Returns the handle for a program.
---@param raw any
---@param format? string
---@param key_format? string
---@return sediment.topic
function formatted.new(raw, format, key_format)
  local self = { raw = raw, codec = codec.declared(format, key_format) }
  return (setmetatable(self, Topic))
end

--- Turns a raw handle that a program holds already into a formatted one. It keeps its fields, for
--- the calls that are in flight.
---@param handle table
---@param format? string
---@param key_format? string
function formatted.convert(handle, format, key_format)
  handle.raw = setmetatable(check.copy_with(handle, "raw"), getmetatable(handle))
  handle.codec = codec.declared(format, key_format)
  setmetatable(handle, Topic)
end

return formatted
