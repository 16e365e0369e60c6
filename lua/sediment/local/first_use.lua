-- Appends for callers that yield and then flush. The first append to a partition reserves offsets,
-- and a topic's first ttl changes its configs. Both sync, so a thread does them beforehand.
local append_queue = require "sediment.scheduler.append_queue"
local bypass = require "sediment.base.bypass"
local check = require "sediment.base.check"
local closed = require "sediment.base.closed"
local core = require "sediment.core"
local tasks = require "sediment.scheduler.tasks"

local first_use = {}

local NONE = {}
local DEPTH = 4 -- a batch, its records, their headers, and the pairs of those

---@class sediment.first_use.request
---@field topic any
---@field records table[] with the fields of append_batch's records, not checked yet
---@field options table the call's own copy
---@field call fun(records: table[], options: table): any, any, any appends
---@field partition? any
---@field expires boolean its options give the records a deadline
---@field others? integer[] further partitions that it writes to
---@field is_batch? boolean `call` returns the partition third, not second

---@class sediment.first_use.append: sediment.first_use.request, sediment.queued_append
---@field task? any
---@field results? any[] those of pcall

--- Whether a record, or the options of a write, has a ttl.
---@param fields table
---@return boolean
function first_use.has_ttl(fields) return (fields.ttl or math.huge) ~= math.huge end

--- The same for a write to a table, where a header counts too.
---@param options table
---@return boolean
function first_use.has_deadline(options)
  if type(options.headers) ~= "table" then return first_use.has_ttl(options) end
  local ok, deadline = pcall(core.deadline, options.headers)
  return ok and deadline ~= nil or first_use.has_ttl(options)
end

local function survey(records)
  local key, has_ttl, has_tombstone
  for _, record in ipairs(records) do
    if type(record) ~= "table" then break end
    key = key or record.key
    has_ttl = has_ttl or first_use.has_ttl(record)
    has_tombstone = has_tombstone or record.key ~= nil and record.value == nil
  end
  if type(key) == "number" then key = core.key(key) end
  return type(key) == "string" and key or nil, has_ttl, has_tombstone
end

-- Returns the set of partitions that a write goes to, and the list of all but its own. Invalid
-- arguments are left for the write to reject.
local function locate(topic, key, has_tombstone, partition, others)
  local p, repeats_tombstones = core.next_partition(topic, key)
  if partition ~= nil then
    p = check.position(partition)
  elseif has_tombstone and repeats_tombstones then
    others = {}
    for i = 1, topic:partitions() or 0 do others[i] = i - 1 end
  end
  if not check.whole(p) or math.abs(p) >= 2 ^ 31 then return {} end
  local partitions = { [p] = true }
  for _, other in ipairs(others or NONE) do partitions[other] = true end
  return partitions, others
end

local function begin_task(append)
  for p in pairs(append.partitions) do
    local task = core.begin_reserve(append.topic, p, #append.records)
    if task then return task end
  end
  if not append.expires then return nil end
  append.life.topics_task = core.begin_expiry(append.topic)
  return append.life.topics_task
end

-- If a task has failed, the append repeats its work and reports the failure.
local function is_ready(append)
  if append.life.closed then return true end
  local has_succeeded = not append.task or append.task:poll()
  if has_succeeded == false or tasks.is_changing_topics(append.life) then return false end
  append.task = has_succeeded and begin_task(append)
  return not append.task
end

local function make(append)
  append.results = append.life.closed and { true, closed() }
    or { core.pcall_unflushed(append.topic, append.call, append.records, append.options) }
end

-- Any coroutine may make an append that has waited.
local function make_later(append) bypass.allow(make, append) end

local function copy(value, depth)
  if type(value) ~= "table" or depth == 0 then return value end
  local result = {}
  for name, item in next, value do result[name] = copy(item, depth - 1) end
  return result
end

--- Returns the results of `call`, once the append is made.
---@param append sediment.first_use.append
---@return any ...
function first_use.results(append)
  local results = append.results --[[@as any[] ]]
  if not results[1] then error(results[2], 0) end
  return results[2], results[3], results[4], results[5]
end

--- Makes the append, and completes its `others`.
---@param append sediment.first_use.append
function first_use.append(append)
  local topic, partition = append.topic, append.partition
  local key, has_ttl, has_tombstone = survey(append.records)
  append.life, append.expires = core.life(topic), append.expires or has_ttl
  append.partitions, append.others = locate(topic, key, has_tombstone, partition, append.others)
  if not append_queue.has_any(append.life) and is_ready(append) then return make(append) end
  -- Other coroutines may now change the arguments, or take the next turn of keyless records.
  append.records, append.options = copy(append.records, DEPTH), copy(append.options, DEPTH)
  if not key and partition == nil then
    append.options.partition = core.next_partition(topic, nil, true)
  end
  append.topic_id, append.is_ready, append.make = core.topic_id(topic), is_ready, make_later
  append_queue.add(append)
end

--- Call before a write that does not yield, unless the queue is empty.
---@param topic any
---@param records any
---@param options any
---@param preferred? integer its partition, unless the options have one
---@param others? integer[]
function first_use.make_way(topic, records, options, preferred, others)
  if type(records) ~= "table" or core.life(topic).closed then return end
  local key, _, has_tombstone = survey(records)
  local partition = type(options) == "table" and options.partition or preferred or nil
  local partitions = locate(topic, key, has_tombstone, partition, others)
  append_queue.finish_before(core.topic_id(topic), partitions)
end

return first_use
