-- Hides a difference between OpenResty and an nginx without its patches.
--
-- OpenResty runs zero-delay timers and ngx.sleep(0) as "delayed events", just before it polls. A
-- semaphore that they post is noticed only once the poll returns, for whatever reason. They are no
-- timers either, so an exiting worker does not wait for them.
local core = require "sediment.core"
local ffi = require "ffi"
local semaphore = require "ngx.semaphore"

local event_loop = {}

local RETRY_MS, SOON_SECONDS = 1000, 0.001

local has_delayed_events = pcall(function()
  ffi.cdef 'extern char sediment_delayed_events __asm__("ngx_posted_delayed_events");'
  local C = ffi.C --[[@as any]]
  return C.sediment_delayed_events
end)

local pauses
local is_wanted = false
local started_ms = {} -- by a timer's function, until that returns

-- Even if ngx.timer.at succeeds, nginx drops the timer when too many run.
local function start_once(seconds, f)
  local now = core.monotonic_ms()
  if started_ms[f] and now - started_ms[f] < RETRY_MS then return end
  if ngx.get_phase() == "exit_worker" then return end
  started_ms[f] = now
  ngx.timer.at(seconds, f)
end

-- The poll does not wait while a delayed event is pending.
local function keep_awake()
  while is_wanted do
    if pauses and pauses:count() < 0 then pauses:post(-pauses:count()) end
    is_wanted, pauses, started_ms[keep_awake] = false, nil, core.monotonic_ms()
    ngx.sleep(0)
  end
  started_ms[keep_awake] = nil
end

local function end_poll() started_ms[end_poll] = nil end

--- Makes nginx notice at once the semaphores that are posted until the caller yields.
function event_loop.wake()
  if not has_delayed_events then return end
  is_wanted = true
  start_once(0, keep_awake)
end

--- The same within a millisecond, but without a timer that keeps running.
function event_loop.wake_soon()
  if has_delayed_events then start_once(SOON_SECONDS, end_poll) end
end

--- Lets other work run. Unlike after ngx.sleep(0), an exiting worker always waits for the caller.
function event_loop.pause()
  if not has_delayed_events then return ngx.sleep(0) end
  pauses = pauses or assert(semaphore.new())
  event_loop.wake()
  pauses:wait(SOON_SECONDS)
end

return event_loop
