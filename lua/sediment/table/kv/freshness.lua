-- Brings a table of store:kv up to date before a read. It calls no on_change, so a read never runs
-- the program's callbacks, and `update` still reports every change.
local Batch = require "sediment.table.kv.batch"
local Scheduler = require "sediment.scheduler"
local concurrent_reads = require "sediment.table.kv.concurrent_reads"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local kv_topic = require "sediment.table.kv.topic"
local transient = require "sediment.base.transient"

local freshness = {}

local PATIENCE_MS, BLOCKING_MS, PAUSE_MS = 5000, 100, 10
local BLOCKED = "the table %s cannot be read: an open transaction in partition %d may hide "
  .. "later writes"

local function is_closed(state) return state.closed or state.life.closed end

local function unless_closed(state, ...)
  if is_closed(state) then return nil, "the table was closed during the read", "closed" end
  return ...
end

local function catch_up(state) return unless_closed(state, state.catch_up(state)) end

local function first_behind(state, ends)
  for i, log_end in ipairs(ends) do
    if (state:offset(i - 1) or log_end) < log_end then return i - 1 end
  end
end

local function patience_ms(state)
  local scheduler = state.scheduler
  if not state.log.waits_on_network then return 0 end
  return (scheduler == Scheduler.blocking or scheduler:can_yield()) and PATIENCE_MS or BLOCKING_MS
end

--- An update stops at an open transaction. On a cluster, one that was acknowledged stays open until
--- its markers are written. The code is "busy" if that takes too long.
---@param state table
---@param wait_ms integer
---@param update fun(state: table): any, string?, string?
---@return true?, string?, string?
function freshness.reach_ends(state, wait_ms, update)
  local ends, message, code = unless_closed(state, state.log.ends(state.topic, state.partitions))
  if not ends then return nil, message, code end
  local until_ms = core.monotonic_ms() + wait_ms
  local p = first_behind(state, ends)
  while p do
    local done, why, its_code = update(state)
    if not done then return nil, why, its_code end
    p = first_behind(state, ends)
    if not p then break end
    if core.monotonic_ms() >= until_ms then
      return transient.fail(BLOCKED:format(state.name, p), "busy")
    end
    local scheduler = state.scheduler
    if scheduler:can_yield() then scheduler:sleep(PAUSE_MS) else core.sleep_ms(PAUSE_MS) end
    if is_closed(state) then return unless_closed(state) end
  end
  return true
end

local function ask_log(state)
  local done, message, code = kv_topic.check(state)
  if not done then return nil, message, code end
  local topic = state.topic
  local sum = state.log.bounds_sum(topic)
  if sum and sum == state.current_sum then return true end
  state.verified_ms = -math.huge -- Without topic ids, only a record shows a recreated topic.
  done, message, code = catch_up(state)
  if done then done, message, code = freshness.reach_ends(state, patience_ms(state), catch_up) end
  state.current_sum = done and state.topic == topic and sum or false
  return done, message, code
end

--- For a table that has `is_current`.
---@param state table
---@return true?, string?, string?
function freshness.update(state)
  if state.source == state.map and state.is_current(state.map) then return true end
  if not state.log.waits_on_network then return ask_log(state) end
  local batch = Batch.current()
  if batch then return batch:update(state, ask_log) end
  return concurrent_reads.update(state, ask_log)
end

--- Raises a failure, because nil would mean that the key is absent.
---@param state table any table
---@param method string
function freshness.before_read(state, method)
  if not state.is_current then return end
  if state.kv.follows_cluster then errors.fail(state.kv.code, state.kv.message) end
  if state.log.waits_on_network then
    state.scheduler:mode(method, "wait", nil, "open the table with follow = true")
  end
  errors.must(freshness.update(state))
end

--- Makes each step of a local table's loop a read. On a cluster the whole loop is one.
---@param state table any table
---@param iterator fun(): string?, any
---@return fun(): string?, any
function freshness.each_step(state, iterator)
  if not state.is_current or state.log.waits_on_network then return iterator end
  local topic = state.topic
  return function()
    if not is_closed(state) then errors.must(freshness.update(state)) end
    if state.topic ~= topic then
      errors.fail("unknown_topic", "topic '" .. state.name .. "' was recreated during the loop")
    end
    local key, value = iterator()
    return key, value
  end
end

return freshness
