-- Waiting without blocking: for each partition of which anybody in this worker waits for something, a poller looks every millisecond how
-- far it is, and wakes those who wait for no more. So a thousand waiting requests cost what one does. The same for what is done sooner or
-- later: each of those who wait has a function of his own then, which tells.
--
-- Who waits does not depend on it: after a slice of time he looks by himself and sees that a poller runs. It may have found no timer
-- (lua_max_pending_timers), and nginx drops those that are too many (lua_max_running_timers): as long as none runs the slices are short.
local semaphore = require "ngx.semaphore"
local ticker = require "resty.sediment.ticker"

local Poller = {}
Poller.__index = Poller

local STEP, SLICE, ALONE = ticker.STEP, 1, 0.005     -- seconds; slices while no timer looks are ALONE
local SWEEP_TICKS = 100

local function new(look, of_events, step)
  return setmetatable({
    look = look, of_events = of_events, step = step or STEP,
    waiting = {}, ticks = 0,              -- semaphore -> what is waited for
    lowest = math.huge,                   -- of numbers: no one waits for less
    registry = nil, key = nil,            -- where it is shared while it has waiters
  }, Poller)
end

--- `look`, given the least number that is waited for, tells what has been reached: who waits for less is woken. nil, false or an error: all
--- are, for they had better look themselves. `step`: seconds between two looks, unless `look` returns them as a second result.
--- `look` must not yield.
local function for_numbers(look, step) return new(look, false, step) end

--- Who waits gives a function that tells whether it is over. `look` comes before those are asked.
local function for_events(look) return new(look, true) end

local function wake(self, sema)
  self.waiting[sema] = nil
  sema:post(1)
end

local function wake_all(self)
  for sema in pairs(self.waiting) do wake(self, sema) end
  self.lowest = math.huge
end

local function wake_below(self, reached)
  local lowest = math.huge
  for sema, number in pairs(self.waiting) do
    if number < reached then wake(self, sema)
    elseif number < lowest then lowest = number end
  end
  self.lowest = lowest
end

local function wake_done(self)
  for sema, is_over in pairs(self.waiting) do
    if is_over() then wake(self, sema) end
  end
end

-- Whether to look again.
local function beat(self)
  local reached, pause = self.look(self.lowest)
  if self.of_events then wake_done(self)
  elseif reached and reached > self.lowest then wake_below(self, reached) end
  return reached, pause
end

-- The next waiter creates a new poller, so that none keeps using the handle of a deleted topic.
local function retire(self)
  ticker.remove(self)
  if self.registry and self.registry[self.key] == self then self.registry[self.key] = nil end
  wake_all(self)
end

-- nginx removes an aborted request from its semaphore, but never resumes it.
local function drop_aborted(self)
  for sema in pairs(self.waiting) do
    if sema:count() >= 0 then self.waiting[sema] = nil end
  end
end

--- Called by the worker's timer (ticker.lua).
function Poller:tick()
  self.ticks = self.ticks + 1
  if self.ticks % SWEEP_TICKS == 0 then drop_aborted(self) end
  if next(self.waiting) then
    local ok, more, pause = pcall(beat, self)
    if ok and more then return pause or self.step end
  end
  retire(self)
end

--- Waits until the number is passed, or the event is over, for a slice of the `left` seconds at most; returns the seconds that are left
--- then.
function Poller:wait(what, left)
  local sema, began = assert(semaphore.new()), ngx.now()
  self.waiting[sema] = what
  if not self.of_events then self.lowest = math.min(self.lowest, what) end
  ticker.add(self)
  local slice = math.min(left, ticker.is_running() and SLICE or math.max(ALONE, self.step))
  local woken = sema:wait(slice)
  self.waiting[sema] = nil
  if not ticker.is_running() and not next(self.waiting) then retire(self) end
  return left - math.max(woken and 0 or slice, ngx.now() - began)       -- the clock may have stood still, but the slice is over
end

--- The poller for numbers of a partition in `pollers`, made when it is missing.
local function of(pollers, p, look, step)
  local found = pollers[p]
  if not found then
    found = for_numbers(look, step)
    pollers[p], found.registry, found.key = found, pollers, p
  end
  return found
end

--- The poller that a store's handles share for the end of a partition; without `p`, for the sum over all partitions.
local function of_log(store, name, p, look, step)
  store.pollers = store.pollers or {}
  return of(store.pollers, name .. "/" .. (p or "all"), look, step)
end

--- Waits until a log has come past an offset, by the poller that poller_of() gives; look() tells what topic:wait does that waits for
--- nothing. An exiting worker does not wait: what is there is found, and else it is as if none came in time.
local function await(offset, timeout_ms, look, poller_of)
  local left = timeout_ms and timeout_ms / 1000 or math.huge
  while true do
    local log_end, message, code = look()
    if log_end or message or left <= 0 or ngx.worker.exiting() then return log_end, message, code end
    left = poller_of():wait(offset, left)
  end
end

return { for_events = for_events, of = of, of_log = of_log, await = await }
