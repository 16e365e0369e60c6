-- Decodes the records that a queue hands out. Its state and its dead letters keep the bytes.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local first_load = require "sediment.topic.first_load"
local keyed = require "sediment.table.values.key_format"
local lease = require "sediment.queue.lease"
local raw = require "sediment.topic.raw"
local records = require "sediment.format.records"

local formats = {}

local MISFIT = "%s-%d@%.0f does not fit the queue's format: %s"

---@class sediment.queue.formats
---@field store any
---@field topic string
---@field given table the formats that the program has named
---@field chosen? sediment.format.records nil if neither those nor the topic name a format
---@field watch sediment.first_load.watch
---@field id? string of the topic that `watch` describes
---@field final_for? sediment.topic the state's handle, once a task has come from it

local function choose(self)
  local topics = { self.topic }
  local names = records.with_declared(self.given, topics, self.store)
  self.chosen = records.new(names, topics, self.store)
end

---@param store any
---@param topic string
---@param given table the checked options of store:queue
---@return sediment.queue.formats
function formats.open(store, topic, given)
  local handle = errors.must(raw.topic(store, topic))
  local format, key_format = core.declared_formats(handle)
  local self = {
    store = store, topic = topic, given = { format = given.format, key_format = given.key_format },
    watch = { format = format, key_format = key_format }, id = core.topic_id(handle),
  }
  choose(self)
  return self
end

--- Returns the formats, after taking those of a first load or of a recreated topic.
---@param self sediment.queue.formats
---@param handle? sediment.topic the one from which a task has just come
---@return sediment.format.records?
function formats.current(self, handle)
  local topic = handle or raw.topic(self.store, self.topic)
  if not topic then return self.chosen end
  local id = core.topic_id(topic)
  if id ~= self.id then self.id, self.watch.is_recreated, self.final_for = id, true, nil end
  local found = not self.final_for and first_load.find(self.watch, topic)
  if found then
    self.watch = found
    choose(self)
  end
  self.final_for = handle or self.final_for
  return self.chosen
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
