-- The options `key_format` and `format` of a consumer.
--
-- Nothing here waits while it holds records: the host may drop the coroutine, or another may
-- commit. So records are taken back before their schema is fetched, and then read again.
local claims = require "sediment.consumer.claims"
local errors = require "sediment.base.errors"
local records = require "sediment.format.records"

local formatted = {}

local BAD_RECORD = "%s-%d@%.0f: %s; call seek() to skip the record"

--- Decodes records in place. Returns the index of the first one that it cannot decode, and the
--- error, unless that record only lacks its schema.
---@param formats sediment.format.records
---@param list table[]
---@return integer? index, any raised
function formatted.decode(formats, list)
  for i, record in ipairs(list) do
    local ok, raised = formats:is_ready(record), nil
    if ok then ok, raised = pcall(formats.decode, formats, record) end
    if not ok then return i, raised end
  end
end

--- For a record that `decode` has stopped at, once it has been taken back. Returns true if it is
--- worth reading again.
---@param formats sediment.format.records
---@param record table
---@param raised any
---@return true?, string?, string?
function formatted.resolve(formats, record, raised)
  if not raised then return formats:fetch(record) end
  local _, problem, code = errors.catch(error, raised, 0)
  return nil, BAD_RECORD:format(record.topic, record.partition, record.offset, problem), code
end

local function take_back(backend, list, from)
  local firsts = {}
  for i = #list, from, -1 do
    local record = table.remove(list, i)
    claims.note(firsts, record.topic, record.partition, record.offset)
  end
  backend:unread(firsts)
end

local function read(backend, formats, read_raw, max, timeout_ms)
  while true do
    local list, second = read_raw(backend, max, timeout_ms)
    local stop, raised = formatted.decode(formats, list)
    local record = list[stop]
    if stop then take_back(backend, list, stop) end
    if stop ~= 1 then return list, second end
    errors.must(formatted.resolve(formats, record, raised))
    if backend.closed or backend.life.closed then
      errors.fail("closed", "the consumer was closed during the poll")
    end
  end
end

--- Makes a backend decode its records, and returns it. The backend provides
--- `unread(self, firsts)`, which takes back what a poll has just returned.
---@param backend table
---@param given table the checked options of store:consumer
---@return table
function formatted.attach(backend, given)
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

return formatted
