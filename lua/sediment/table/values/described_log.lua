-- The log of an in-memory table whose format is connect, debezium or registry. Its readers fetch
-- each record's schemas before they return it, and return the decoded key. The table thus sees all
-- spellings of a key as one.
local Spellings = require "sediment.format.spellings"
local errors = require "sediment.base.errors"
local field_order = require "sediment.format.field_order"
local format = require "sediment.format"
local record_size = require "sediment.topic.record_size"

local WHERE = "%s (in topic '%s', partition %d, offset %.0f)"

-- Returns the key, or nil, message, code.
local function prepare(formats, p, offset, key, value)
  local keys, values = formats.keys, formats.values
  local done, message, code = format.fetch(keys, key)
  if done and (key or values and values.has_keyless_events) then
    done, message, code = format.fetch(values, value)
  end
  if not done then return nil, message, code end
  if key and keys then
    key, message, code = errors.catch(Spellings.add, formats.spellings, keys, key)
    formats.check_order = formats.check_order or field_order.checker()
    if key then key, message, code = errors.catch(formats.check_order, key) end
  elseif not key and value and values and values.has_keyless_events then
    message, code = select(2, errors.catch(values.text, value))
  end
  return key, code and WHERE:format(message, formats.name, p, offset), code
end

local function warn(formats, problem)
  if formats.warned[problem] then return end
  formats.warned[problem] = true
  formats.scheduler:log(("sediment: warning: topic '%s': %s"):format(formats.name, problem))
end

local function report_spellings(formats, log, topic)
  if formats.spellings.conflict then warn(formats, formats.spellings.conflict) end
  for p, is_checked in pairs(formats.partitions) do
    if not is_checked then
      -- A cluster has no purge floor, so it is asked as by a table that last read long ago.
      local start, _, floor = log.bounds(topic, p, 0)
      if not start or floor >= start then warn(formats, Spellings.PURGED) end
      formats.partitions[p] = true
    end
  end
end

local function decoding(formats, p, reader, log, topic)
  formats.partitions[p] = formats.partitions[p] or false
  return {
    next = function()
      local offset, key, value, timestamp, headers = reader:next()
      if not offset then return nil, key, value end
      local text, message, code = prepare(formats, p, offset, key, value)
      if code then return nil, message, code end
      if formats.spellings.has_several then report_spellings(formats, log, topic) end
      return offset, text, value, timestamp, headers
    end,
    position = function() return reader:position() end,
    close = function() return reader:close() end,
  }
end

-- A reader of each key's last record would skip a truncation, which has no key.
local function check_keyless(formats, p, reader, message, code)
  if not reader then return nil, message, code end
  local pace = formats.scheduler:pacer()
  repeat
    local offset, key, value, _, headers = reader:next()
    if not offset then
      message, code = key, value
    elseif not key then
      message, code = select(2, prepare(formats, p, offset, nil, value))
    end
    if offset and pace then pace(record_size(key, value, headers)) end
  until not offset or code
  reader:close()
  return not code or nil, message, code
end

---@param log sediment.table.log
---@param formats table with `name` and `scheduler`, and optionally `keys` and `values`
---@return sediment.table.log
return function(log, formats)
  local described = { load = false }
  formats.spellings, formats.partitions, formats.warned = Spellings.new(), {}, {}
  function described.reader(topic, p, from, latest, ...)
    local reader, message, code = log.reader(topic, p, from, latest, ...)
    if reader and latest and formats.values and formats.values.has_keyless_events then
      local done
      done, message, code = check_keyless(formats, p, log.reader(topic, p, from, false, ...))
      if not done then reader:close() end
      reader = done and reader
    end
    if not reader then return nil, message, code end
    return decoding(formats, p, reader, log, topic)
  end
  return setmetatable(described, { __index = log })
end
