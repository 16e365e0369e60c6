-- Calls a function in a new timer. nginx frees the memory of cosockets and light threads when that
-- timer ends, and ngx.exit ends nothing else.
local background = require "resty.sediment.background"
local event_loop = require "resty.sediment.event_loop"
local semaphore = require "ngx.semaphore"

local CHECK_SECONDS = 0.25
local EXITED = "ngx.exit was called in one of its functions; raise an error or return instead"
local NO_TIMER = "nginx cannot start a timer for its functions; raise lua_max_running_timers or " ..
  "lua_max_pending_timers, or else worker_connections"

local joinable -- the calls of a pending timer that others may share

local function run(call, premature)
  if call.is_cancelled then return end
  background.adopt(call.alive)
  -- nginx runs premature timers just before it polls, and would not notice a posted semaphore.
  if premature then ngx.sleep(0.001) end
  call.has_started = true
  event_loop.wake() -- The function may post a semaphore and then wait.
  call.ok, call.raised = pcall(call.f)
  call.alive:post(1)
  call.done:post(1)
  event_loop.wake()
end

local function run_all(premature, calls)
  if joinable == calls then joinable = nil end
  for i = 2, #calls do ngx.thread.spawn(run, calls[i], premature) end
  run(calls[1], premature)
end

-- Even if ngx.timer.at succeeds, nginx drops the timer when too many run.
local function start(call, may_share)
  local calls = may_share and joinable or {}
  calls[#calls + 1] = call
  if calls ~= joinable then ngx.timer.at(0, run_all, calls) end
  if may_share then joinable = calls end
  return calls
end

local function await(call)
  repeat
    if call.done:wait(CHECK_SECONDS) then return end
    -- In a worker that was blocked, OpenResty reports this timeout before it starts the timer.
    if not call.has_started then ngx.sleep(0.001) end
  until call.ok ~= nil or call.alive:count() >= 0
end

--- See Scheduler:isolate.
---@param f function
---@param may_share? boolean
---@return true?, string?, string?
return function(f, may_share)
  local call = { f = f, alive = assert(semaphore.new()), done = assert(semaphore.new()) }
  local calls = start(call, may_share)
  await(call)
  call.is_cancelled = true
  if joinable == calls then joinable = nil end
  if call.ok == false then error(call.raised, 0) end
  if call.ok then return true end
  if call.has_started then return nil, EXITED, "script" end
  return nil, NO_TIMER, "busy"
end
