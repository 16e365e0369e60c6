-- Waiting without blocking. One coroutine, the ticker, waits for the descriptor that the C module
-- makes readable. It then runs the waiters' checks, and wakes the waiters whose wait is over.
--
-- A waiter does not depend on it: while no ticker runs, or nothing can notify it, the waiter polls.
local core = require "sediment.core"

---@class sediment.condition
---@field wait fun(self: sediment.condition, timeout_ms: integer)
---@field signal fun(self: sediment.condition) must not yield

--- Returns whether the wait is over, and optionally the milliseconds until it must be called again.
--- It first calls `arm` with each object that it is about to look at, and must not yield.
---@alias sediment.poller.check fun(arm: fun(object?: any, partition?: integer)): any, number?

---@class sediment.poller
---@field host sediment.host
---@field entries table<any, table> by key: a check, and the conditions that wait for it
---@field ticker? { loop: any, has_started: boolean? }
---@field events any
---@field spare any[] descriptors of conditions that are not in use
---@field silent? any a descriptor that never becomes readable, for when no other is free
---@field arm fun(object?: any, partition?: integer)
local Poller = {}
Poller.__index = Poller

--- A writer that is killed after its append wakes nobody, so all checks also run at this interval.
--- Tests raise it, so that a lost wake-up fails.
Poller.fallback_ms = 1000

local POLL_MAX_MS, SLEEP_MAX_MS, SLICE_TICKS = 10, 3600 * 1000, 5
local IDLE_POLL_MAX_MS, SPARE_MAX = 100, 16
local now = core.monotonic_ms

-- LuaJIT cannot compile closures or yields, and each attempt would delay a wake-up.
local jit = package.loaded.jit
if jit then jit.off(true, true) end

--- The time until the next multiple of the fallback interval. Timers that use it fire together.
---@param ticks number
---@return integer
function Poller.until_tick(ticks)
  local period = math.floor(Poller.fallback_ms * ticks)
  return period - now() % period
end

---@param host sediment.host
---@return sediment.poller
function Poller.new(host)
  local self = setmetatable({ host = host, entries = {}, spare = {}, swept_ms = 0 }, Poller)
  if host.wait and not (host.condition or host.pause) then self.silent = core.events() end
  function self.arm(object, partition)
    local events = self.events
    if not events or object and not events:arm(object, partition) then self.is_blind = true end
  end
  return self
end

---@return any events the object whose descriptor the ticker waits for; nil if waiters poll
function Poller:open()
  self.events = self.events or self.host.wait and core.events()
  return self.events
end

function Poller:notify()
  if self.ticker and self.events then self.events:notify() end
end

--- Releases the descriptors, at once or when the last waiter has left.
function Poller:close()
  self.is_closed = true
  if self.ticker then return self:notify() end
  self.spare[#self.spare + 1], self.events = self.events, nil
  self.spare[#self.spare + 1], self.silent = self.silent, nil
  while self.spare[1] do table.remove(self.spare):close() end
end

-- It must yield, since other coroutines have to run for descriptors to become free.
local function wait_without_descriptor(self, ms)
  if self.host.pause then return self.host.pause() end
  if not self.silent then return core.sleep_ms(1) end
  self.host.wait(self.silent:fd(), math.min(ms, POLL_MAX_MS))
end

-- For a host without conditions, each waiter borrows a descriptor.
local function new_condition(self)
  if self.host.condition then return self.host.condition() end
  local events
  return {
    signal = function() return events and events:notify() end,
    wait = function(_, ms)
      events = table.remove(self.spare) or core.events()
      if not events then return wait_without_descriptor(self, ms) end
      local ok, raised = pcall(self.host.wait, events:fd(), ms) -- It raises if it is cancelled.
      events:drain()
      if ok and #self.spare < SPARE_MAX then table.insert(self.spare, events)
      else events:close() end
      events = nil
      if self.is_closed then self:close() end
      if not ok then error(raised, 0) end
    end,
  }
end

---@param ms integer
function Poller:sleep(ms) new_condition(self):wait(ms) end

local function poll_ms(since) return math.min(POLL_MAX_MS, 1 + math.floor((now() - since) / 16)) end

-- Where every waiter always polls, one that has waited for seconds does so less often.
local function idle_poll_ms(since) return math.min(IDLE_POLL_MAX_MS, (now() - since) / 100) end

local function run_check(self, entry)
  self.is_blind = false
  local is_over, due_ms = entry.check(self.arm)
  entry.is_over, entry.due_ms = is_over, self.is_blind and poll_ms(entry.since) or due_ms
  return is_over
end

local function leave(self, key, entry, condition)
  entry.waiters[condition] = nil
  if self.entries[key] == entry and not next(entry.waiters) then self.entries[key] = nil end
end

-- A host may drop a waiting coroutine, as nginx does when a request is aborted.
local function drop_aborted(self)
  self.swept_ms = now()
  for key, entry in pairs(self.entries) do
    for condition, until_ms in pairs(entry.waiters) do
      if until_ms < self.swept_ms then leave(self, key, entry, condition) end
    end
  end
end

-- Returns the time until the next tick. A check that raises wakes its waiters, which repeat it.
local function tick(self)
  local pause, finished = Poller.until_tick(1), {}
  if now() - self.swept_ms >= Poller.fallback_ms / 2 then drop_aborted(self) end
  for key, entry in pairs(self.entries) do
    local ok, is_over = pcall(run_check, self, entry)
    if is_over or not ok then finished[#finished + 1], self.entries[key] = entry, nil
    else pause = math.min(pause, entry.due_ms or pause) end
  end
  for _, entry in ipairs(finished) do
    for condition in pairs(entry.waiters) do condition:signal() end
  end
  return math.max(1, math.ceil(math.min(pause, SLEEP_MAX_MS)))
end

local function run(self, ticker)
  ticker.has_started = true
  while self.ticker == ticker do
    self.events:drain()
    local pause = tick(self)
    if not next(self.entries) then return end
    self.host.wait(self.events:fd(), pause, self.events)
  end
end

local function start_ticker(self)
  local ticker = { loop = self.host.loop and self.host.loop() }
  if not self.events or self.ticker and self.ticker.loop == ticker.loop then return end
  self.ticker = ticker
  local started = self.host.spawn(function()
    local ok, failure = pcall(run, self, ticker)
    if self.ticker == ticker then self.ticker = nil end
    if self.is_closed then self:close() end
    if not ok then error(failure, 0) end
  end)
  if started == false then self.ticker = nil end
end

local function suspend(self, key, own, left)
  local entry, condition = self.entries[key] or own, new_condition(self)
  local has_ticker = self.ticker and self.ticker.has_started
  local slice = has_ticker and Poller.until_tick(SLICE_TICKS) or poll_ms(own.since)
  if not self.host.wait then slice = math.max(slice, idle_poll_ms(own.since)) end
  slice = math.ceil(math.min(left, slice, SLEEP_MAX_MS))
  -- Only a ticker removes the entries of aborted waiters.
  if not self.events then return condition:wait(slice) end
  self.entries[key], entry.waiters[condition] = entry, now() + slice
  if own.due_ms then self:notify() end
  start_ticker(self)
  -- A host may have run the ticker at once, and the wait may be over already.
  local ok, raised = true, nil
  if self.entries[key] == entry then ok, raised = pcall(condition.wait, condition, slice) end
  leave(self, key, entry, condition)
  if not next(self.entries) then self:notify() end
  if not ok then error(raised, 0) end
end

--- Yields until `is_over` returns a true value. Waiters with the same key share one call of it.
---@param is_over sediment.poller.check
---@param timeout_ms number
---@param key any
---@return boolean is_over false after the timeout
function Poller:await(is_over, timeout_ms, key)
  local since = now()
  while true do
    local own = { check = is_over, since = since, waiters = {} }
    self:open()
    if run_check(self, own) then return true end
    local left = since + timeout_ms - now()
    if left <= 0 then return false end
    suspend(self, key, own, left)
    if own.is_over then return true end
  end
end

return Poller
