-- The reads of a topic's handle that has not found a record yet. The handle of an undeclared topic
-- is a userdata, which cannot take the formats of a first load (topic/first_load.lua), so it fails.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local first_load = require "sediment.topic.first_load"
local raw = require "sediment.topic.raw"
local transient = require "sediment.base.transient"
local watched_writes = require "sediment.base.watched_writes"

local late_reads = {}

local watches = raw.watches
local NONE = {}

-- Call it once the topic has a record.
local function check_formats(topic, options)
  local watch = watches[topic]
  local found = watch and first_load.find(watch, topic)
  if not found then
    watches[topic] = nil
    return true
  end
  if type(options) ~= "table" then options = NONE end
  local has_values = options.format or found.format == watch.format
  local has_keys = options.key_format or found.key_format == watch.key_format
  if has_values and has_keys then return true end
  return transient.fail(first_load.REOPEN:format(watched_writes.name_of(topic)), "policy")
end

--- The same for another call that takes keys.
---@param topic any
---@param key_format? string that the call names
---@return true?, string?, string?
function late_reads.check_keys(topic, key_format)
  if not (watches[topic] and first_load.has_had_records(topic)) then return true end
  return check_formats(topic, { format = "string", key_format = key_format })
end

local function checking_first(read, topic, options)
  local is_checked = false
  local function first(offset, ...)
    if not offset then return nil end
    errors.must(check_formats(topic, options))
    is_checked = true
    return offset, ...
  end
  return function()
    if is_checked then return read() end
    return first(read())
  end
end

--- Adds the check to a method that reads bytes.
---@param records function
---@param given any the options of the call, with their formats
---@return function
function late_reads.records(records, given)
  local function checked(topic, options)
    local read, _, _, reader = records(topic, options)
    if not first_load.has_had_records(topic) then
      return checking_first(read, topic, given), nil, nil, reader
    end
    local done, message, code = check_formats(topic, given)
    if not done and reader then reader:close() end
    errors.must(done, message, code)
    return read, nil, nil, reader
  end
  return function(topic, options)
    return check.relay_to(2, "records", pcall(checked, topic, options))
  end
end

--- The same for `record`.
---@param read_record function
---@param given any
---@return function
function late_reads.record(read_record, given)
  local function checked(topic, offset, p)
    local record, message, code = read_record(topic, offset, p)
    if message then return nil, message, code end
    if not record then return nil end
    local done, why, its_code = check_formats(topic, given)
    if not done then return nil, why, its_code end
    return record
  end
  return function(topic, offset, p)
    return check.relay_to(2, "record", pcall(checked, topic, offset, p))
  end
end

return late_reads
