-- Gives a consumer's backend the options `key_format` and `format`. The backend provides
-- `unread(self, firsts)`, which takes back what a poll has just returned.
--
-- Nothing here waits while it holds records: the host may drop the coroutine, or another may
-- commit. So records are taken back before their schema is fetched, and then read again.
local check = require "sediment.base.check"
local claims = require "sediment.consumer.claims"
local records = require "sediment.format.records"

local BAD_RECORD = "%s-%d@%.0f: %s; call seek() to skip the record"

local function take_back(backend, list, from)
  local firsts = {}
  for i = #list, from, -1 do
    local record = table.remove(list, i)
    claims.note(firsts, record.topic, record.partition, record.offset)
  end
  backend:unread(firsts)
end

-- Returns the first record that it cannot decode, and why, unless that only lacks its schema.
local function decode_all(backend, formats, list)
  for i, record in ipairs(list) do
    local ok, raised = formats:is_ready(record), nil
    if ok then ok, raised = pcall(formats.decode, formats, record) end
    if not ok then
      take_back(backend, list, i)
      return record, raised
    end
  end
end

local function read(backend, formats, read_raw, max, timeout_ms)
  while true do
    local list, second, code = read_raw(backend, max, timeout_ms)
    if not list then return nil, second, code end
    local record, raised = decode_all(backend, formats, list)
    if list[1] or not record then return list, second end
    if raised then
      local _, problem, why = check.catch(error, raised, 0)
      return nil, BAD_RECORD:format(record.topic, record.partition, record.offset, problem), why
    end
    local done, message
    done, message, code = formats:fetch(record)
    if not done then return nil, message, code end
    if backend.closed or backend.life.closed then
      return nil, "the consumer was closed during the poll", "closed"
    end
  end
end

--- Returns the backend.
---@param backend table
---@param given table the checked options of store:consumer
---@return table
return function(backend, given)
  local formats = records.new(given, given.topics, backend.store)
  if not formats then return backend end
  local poll, read_ahead = backend.poll, backend.read_ahead
  function backend:poll(max, timeout_ms) return read(self, formats, poll, max, timeout_ms) end
  -- One record at a time, so that the iterator returns all that precede a bad one.
  function backend:read_ahead(_, timeout_ms)
    return read(self, formats, read_ahead, 1, timeout_ms)
  end
  return backend
end
