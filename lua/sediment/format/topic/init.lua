-- Gives topics their declared formats, and reads their options `format` and `key_format`. Only a
-- program that uses a format loads the other files of this directory.
local lazy = require "sediment.base.lazy"
local raw_access = require "sediment.topic.raw"

local reads = lazy.require "sediment.format.topic.reads"
local topics = lazy.require "sediment.format.topic.handle"

local formatted = {}

local type, watches = type, raw_access.watches
local UNDECLARED = {}

--- Returns the raw handle itself if there is no format.
---@param raw any
---@param format? string
---@param key_format? string
---@return sediment.topic
function formatted.attach(raw, format, key_format)
  if not (format or key_format) then return raw end
  return topics.new(raw, format, key_format)
end

--- Makes the reads of a program's local handle notice its topic's first load. Returns the formats.
---@param plain any its userdata
---@param format? string
---@param key_format? string
---@return string?, string?
function formatted.watch(plain, format, key_format)
  if not (format or key_format) then
    watches[plain] = UNDECLARED
  elseif not (format and key_format) then
    watches[plain] = { format = format, key_format = key_format }
  end
  return format, key_format
end

--- As `attach`, but in place, for a handle that the program got before its topic was opened.
---@param handle table
---@param format? string
---@param key_format? string
function formatted.attach_later(handle, format, key_format)
  if format or key_format then topics.convert(handle, format, key_format) end
end

-- These two are functions of their own, because LuaJIT does not compile one that has a closure.
local function records_with_formats(records, log, options)
  local function read(_, other_options) return records(log, other_options, options) end
  return reads.records(read, log, options)
end

local function record_with_formats(record, log, offset, p, options)
  local function read() return record(log, offset, p, options) end
  return reads.record(read, log, offset, p, options)
end

--- Adds the two options to a method `records`.
---@param records function
---@return function
function formatted.records(records)
  return function(log, options)
    local has_format = options and type(options) == "table"
      and (options.format ~= nil or options.key_format ~= nil)
    if not has_format then return records(log, options) end
    return records_with_formats(records, log, options)
  end
end

--- Adds the two options to a method `record`.
---@param record function
---@return function
function formatted.record(record)
  return function(log, offset, p, options)
    if options == nil then return record(log, offset, p) end
    return record_with_formats(record, log, offset, p, options)
  end
end

return formatted
