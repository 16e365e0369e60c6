-- topic:append_async of a store in a folder. The append happens at once; what may be under way is the disk: those with sync = true are done
-- in the order in which they were begun, as the flushes that cover them are.
local Scheduler = require "sediment.scheduler"
local check = require "sediment.base.check"
local core = require "sediment.core"
local pending = require "sediment.topic.pending"
local waits = require "sediment.local.waits"

local async = {}

-- A finalizer must not interrupt a queue update; see pending.lua.
local jit = package.loaded.jit
if jit then jit.off(true, true) end

local relay_to = check.relay_to

-- ------------------------------------------------------------------------------------------------------------------------------- flushes

local function settle_flushed(reports, p, durable, message, code)
  local flushes = reports.flushes
  flushes[flushes.first], flushes.first = nil, flushes.first + 1
  if durable then reports:settle(p, p[1], p[2])
  else reports:settle(p, waits.undurable(p[1], message, code)) end
end

-- While it waits another coroutine may settle what it waits for.
local function pull(reports, ms)
  local flushes = reports.flushes
  while flushes.first <= flushes.last do
    local p = flushes[flushes.first]
    local durable, message, code = waits.flush_poll(p.topic, p[2], p.ticket, ms)
    if not p.is_done then
      if not durable and not message then break end
      settle_flushed(reports, p, durable, message, code)
    end
    ms = 0
  end
  return true
end

local function begin_flush(reports, p, topic, offset, partition)
  local ticket, message, code = core.flush_begin(topic, partition)
  if not ticket then return reports:settle(p, waits.undurable(offset, message, code)) end
  p.topic, p.ticket, p[1], p[2] = topic, ticket, offset, partition
  local flushes = reports.flushes
  flushes.last = flushes.last + 1
  flushes[flushes.last] = p
  reports:enter(p)
end

-- What close does not wait for any more. It is in the log.
function async.give_up(reports)
  local flushes = reports.flushes
  while flushes.first <= flushes.last do settle_flushed(reports, flushes[flushes.first], nil, "the store was closed", "io") end
end

-- --------------------------------------------------------------------------------------------------------------------------------- calls

--- The reports of a store, or of the one that a topic belongs to.
function async.reports(object)
  local life = core.life(object)
  if life.reports then return life.reports end
  local store = getmetatable(object).__name == "sediment.store" and object or core.store_of(object)
  local reports = pending.new_reports(life, store, pull, Scheduler.of(life))
  reports.flushes = { first = 1, last = 0 }
  return reports
end

--- topic:append_async. What is no topic is told by core.begin.
function async.append(topic, key, value, options)
  local there, reports = pcall(async.reports, topic)
  local busy, why, offset, partition, code, outcome
  if there then busy, why, code = reports:is_busy() end
  if busy then return nil, why, code end
  offset, partition, code, outcome =
    relay_to(3, "append_async", pcall(core.begin, topic, key, value, options))
  local p = pending.new(reports, options)
  reports:attribute(p)
  if offset and options and options.sync then begin_flush(reports, p, topic, offset, partition)
  else reports:settle(p, offset, partition, code, outcome) end
  if p.owner then p.owner:note_call(p, topic, key, value, options) end
  return p
end

--- store:pending
function async.pending(store)
  check.store(store, "pending")
  return pending.count(core.life(store).reports)
end

--- store:deliver
function async.deliver(store, timeout_ms)
  check.store(store, "deliver")
  check.timeout("deliver", 1, timeout_ms, 2)
  return pending.deliver(core.life(store).reports, timeout_ms)
end

return async
