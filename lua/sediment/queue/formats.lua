-- Decodes the records that a queue hands out. Its state and its dead letters keep the bytes.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local keyed = require "sediment.table.values.key_format"
local lease = require "sediment.queue.lease"
local records = require "sediment.format.records"

local formats = {}

local MISFIT = "%s-%d@%.0f does not fit the queue's format: %s"

--- Returns nil if neither the options nor the topic name a format.
---@param store any
---@param topic string
---@param given table the checked options of store:queue
---@return sediment.format.records?
function formats.open(store, topic, given)
  return records.new(records.with_declared(given, { topic }, store), { topic }, store)
end

-- Returns why the record does not fit, and then leaves it unchanged.
local function decode(chosen, record)
  local _, problem = errors.catch(chosen.decode, chosen, record)
  return problem and MISFIT:format(record.topic, record.partition, record.offset, problem)
end

--- Decodes a task in place. If a record does not fit, its attempt fails, and the task's other
--- records are offered again at once.
---@param chosen sediment.format.records
---@param task sediment.task
---@return true? ok, string? message, string? code
function formats.decode_task(chosen, task)
  local is_misfit, reason
  for i, record in ipairs(task.records) do
    local problem = decode(chosen, record)
    if problem then
      is_misfit, reason = is_misfit or {}, reason or problem
      is_misfit[i] = true
    end
  end
  if not reason then return true end
  local done, message, code = lease.retry_some(task.lease, is_misfit, reason)
  if not done then return nil, message, code end
  return nil, reason, "invalid_record"
end

--- Decodes a listing in place. A record that does not fit keeps its bytes, so that the listing can
--- show which dead letters there are.
---@param chosen sediment.format.records
---@param tasks sediment.listed_task[]
function formats.decode_listing(chosen, tasks)
  for _, task in ipairs(tasks) do
    local problem = decode(chosen, task)
    if problem then
      task.raw_key, task.raw_value, task.error = task.key, task.value, task.error or problem
    end
  end
end

--- Returns a selector of tasks with its key as it is stored.
---@param chosen sediment.format.records
---@param topic string
---@param method string
---@param which any
---@return any
function formats.selector(chosen, topic, method, which)
  local keys = chosen.keys[topic]
  if not keys or type(which) ~= "table" or which.key == nil then return which end
  return check.copy_with(which, "key", keyed.encode(keys, which.key, method))
end

return formats
