-- Gives topics their declared formats, and reads their options `format` and `key_format`. Only a
-- program that uses a format loads the other files of this directory.
local lazy = require "sediment.base.lazy"

local reads = lazy.require "sediment.format.topic.reads"
local topics = lazy.require "sediment.format.topic.handle"

local formatted = {}

local type = type

--- Returns the raw handle itself if there is no format.
---@param raw any
---@param format? string
---@param key_format? string
---@return sediment.topic
function formatted.attach(raw, format, key_format)
  if not (format or key_format) then return raw end
  return topics.new(raw, format, key_format)
end

--- The same in place, for a handle that the program got before its topic could be opened.
---@param handle table
---@param format? string
---@param key_format? string
function formatted.attach_later(handle, format, key_format)
  if format or key_format then topics.convert(handle, format, key_format) end
end

--- Adds the two options to a method `records`.
---@param records function
---@return function
function formatted.records(records)
  return function(log, options)
    local has_format = type(options) == "table"
      and (options.format ~= nil or options.key_format ~= nil)
    if has_format then return reads.records(records, log, options) end
    return records(log, options)
  end
end

--- Adds the two options to a method `record`.
---@param record function
---@return function
function formatted.record(record)
  return function(log, offset, p, options)
    if options ~= nil then return reads.record(record, log, offset, p, options) end
    return record(log, offset, p)
  end
end

return formatted
