-- Calls a function in a timer of its own. nginx frees the memory of cosockets and light threads
-- when that timer ends, and ngx.exit ends nothing else.
local background = require "resty.sediment.background"
local semaphore = require "ngx.semaphore"

local CHECK_SECONDS = 0.25
local EXITED = "ngx.exit was called in one of its functions; raise an error or return instead"
local NO_TIMER = "nginx cannot start a timer for its functions; raise lua_max_running_timers or " ..
  "lua_max_pending_timers"

local function run(premature, call)
  if call.is_cancelled then return end
  background.adopt(call.alive)
  -- nginx runs premature timers just before it polls, and would not notice a posted semaphore.
  if premature then ngx.sleep(0.001) end
  call.has_started = true
  call.ok, call.raised = pcall(call.f)
  call.alive:post(1)
  call.done:post(1)
end

--- See Scheduler:isolate.
---@param f function
---@return true?, string?, string?
return function(f)
  local call = { f = f, alive = assert(semaphore.new()), done = assert(semaphore.new()) }
  ngx.timer.at(0, run, call) -- Even if this succeeds, nginx drops the timer when too many run.
  repeat call.done:wait(CHECK_SECONDS) until call.ok ~= nil or call.alive:count() >= 0
  call.is_cancelled = true
  if call.ok == false then error(call.raised, 0) end
  if call.ok then return true end
  if call.has_started then return nil, EXITED, "script" end
  return nil, NO_TIMER, "busy"
end
