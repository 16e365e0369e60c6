-- The log of an in-memory table whose format is connect, debezium or registry. Its readers fetch
-- each record's schemas before they return it, and return the decoded key. The table thus sees all
-- spellings of a key as one.
local Spellings = require "sediment.format.spellings"
local errors = require "sediment.base.errors"
local failures = require "sediment.table.update.failures"
local field_order = require "sediment.format.field_order"
local format = require "sediment.format"
local record_size = require "sediment.topic.record_size"

local WHERE = "%s (in topic '%s', partition %d, offset %.0f)"

local must = failures.must

local function has_keyless_events(formats)
  return formats.values ~= nil and formats.values.has_keyless_events
end

local function canonical_key(formats, key)
  formats.check_order = formats.check_order or field_order.checker()
  return formats.check_order(Spellings.add(formats.spellings, formats.keys, key))
end

-- Returns the key, or nil, message, code.
local function prepare(formats, p, offset, key, value)
  local is_event = not key and value and has_keyless_events(formats)
  local done, message, code = format.fetch(formats.keys, key)
  if done and (key or is_event) then done, message, code = format.fetch(formats.values, value) end
  if not done then return nil, message, code end
  if is_event then -- It fails for one that a table cannot apply, such as a truncation.
    message, code = select(2, errors.catch(formats.values.text, value))
  elseif key and formats.keys then
    key, message, code = errors.catch(canonical_key, formats, key)
  end
  if code then return nil, WHERE:format(message, formats.name, p, offset), code end
  return key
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

local function check_records(reader, formats, p)
  local pace = formats.scheduler:pacer()
  while true do
    local offset, key, value, _, headers = reader:next()
    if not offset then return failures.check_read(key, value) end
    if not key then must(prepare(formats, p, offset, nil, value)) end
    if pace then pace(record_size(key, value, headers)) end
  end
end

-- A reader of each key's last record would skip a truncation, which has no key.
local function check_keyless(formats, log, topic, p, from, ...)
  local reader = must(log.reader(topic, p, from, false, ...))
  failures.with_reader(reader, check_records, formats, p)
  return true
end

---@param log sediment.table.log
---@param formats table with `name` and `scheduler`, and optionally `keys` and `values`
---@return sediment.table.log
return function(log, formats)
  local described = { load = false }
  formats.spellings, formats.partitions, formats.warned = Spellings.new(), {}, {}
  function described.reader(topic, p, from, latest, ...)
    local reader, message, code = log.reader(topic, p, from, latest, ...)
    if not reader then return nil, message, code end
    if latest and has_keyless_events(formats) then
      local done, why, its_code = failures.catch(check_keyless, formats, log, topic, p, from, ...)
      if not done then
        reader:close()
        return nil, why, its_code
      end
    end
    return decoding(formats, p, reader, log, topic)
  end
  return setmetatable(described, { __index = log })
end
