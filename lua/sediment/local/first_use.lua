-- Appends for callers that yield and then flush. The first append to a partition reserves offsets,
-- and a topic's first ttl changes its configs. Both sync, so a thread does them beforehand.
local check = require "sediment.base.check"
local core = require "sediment.core"
local tasks = require "sediment.scheduler.tasks"

local first_use = {}

-- A host may drop a waiting coroutine. Its record must not appear long afterwards.
local ABANDONED_MS = 1000
local NONE = {}

---@class sediment.first_use.append
---@field topic any
---@field call function appends, and returns up to three results
---@field records table[] with the fields of append_batch's records, not checked yet
---@field partition? any
---@field expires boolean its options give the records a deadline
---@field others? integer[] further partitions that it writes to
---@field task? any
---@field seen_ms? integer when its caller last ran; nil unless it is queued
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

-- Invalid arguments are left for the append to reject.
local function begin_task(append, life)
  local topic, count = append.topic, #append.records
  local key, has_ttl, has_tombstone = survey(append.records)
  local p, repeats_tombstones = core.next_partition(topic, key)
  if append.partition ~= nil then
    p = check.position(append.partition)
  elseif has_tombstone and repeats_tombstones then
    append.others = {}
    for i = 1, topic:partitions() or 0 do append.others[i] = i - 1 end
  end
  if not check.whole(p) or math.abs(p) >= 2 ^ 31 then return nil end
  local task = core.begin_reserve(topic, p, count)
  for _, other in ipairs(append.others or NONE) do
    task = task or core.begin_reserve(topic, other, count)
  end
  if task or not (has_ttl or append.expires) then return task end
  life.topics_task = core.begin_expiry(topic)
  return life.topics_task
end

local function try(append, life)
  local has_succeeded = not append.task or append.task:poll()
  if has_succeeded == false or tasks.is_changing_topics(life) then return false end
  append.task = has_succeeded and begin_task(append, life)
  if append.task then return false end
  append.results = { core.pcall_unflushed(append.topic, append.call) }
  return true
end

-- Whichever caller wakes first appends for all, so that records keep the order of the calls.
local function advance(life, now)
  local queue = life.first_uses
  while queue[1] and (now - queue[1].seen_ms > ABANDONED_MS or try(queue[1], life)) do
    table.remove(queue, 1).seen_ms = nil
  end
end

--- Returns the results of `append.call`, and completes `append.others`.
---@param append sediment.first_use.append
---@return any, any, any
function first_use.append(append)
  local life, since_ms = core.life(append.topic), core.monotonic_ms()
  life.first_uses = life.first_uses or {}
  while not append.results do
    if life.closed then return nil, "the store was closed before the append", "closed" end
    if not append.seen_ms then table.insert(life.first_uses, append) end
    append.seen_ms = core.monotonic_ms()
    advance(life, append.seen_ms)
    if not append.results then tasks.pause(life.scheduler, since_ms) end
  end
  local results = append.results --[[@as any[] ]]
  if not results[1] then error(results[2], 0) end
  return results[2], results[3], results[4]
end

return first_use
