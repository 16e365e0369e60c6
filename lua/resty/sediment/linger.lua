-- Repeats background work in an exiting worker, for as long as something else keeps it alive.
--
-- nginx exits once no timer is left, and every request in progress has one. One coroutine runs all
-- the work, and asks nginx between two sleeps, when it has no timer itself. Two such coroutines
-- would keep each other alive, so only one Lua VM of a worker may have it.
local background = require "resty.sediment.background"
local core = require "sediment.core"
local ffi = require "ffi"
local vm = require "resty.sediment.vm"

local C = ffi.C --[[@as any]]

local INTERVAL_SECONDS = 0.01

local steps, is_running, is_allowed = {}, false, nil

local function is_worker_needed() return C.sediment_no_timers_left() ~= ngx.OK end

local function claim()
  ffi.cdef 'intptr_t sediment_no_timers_left(void) __asm__("ngx_event_no_timers_left");'
  return pcall(is_worker_needed) and core.claim_once()
end

local function run()
  background.mark_lasting()
  repeat
    ngx.sleep(INTERVAL_SECONDS)
    local is_last = not is_worker_needed()
    for i = #steps, 1, -1 do
      if not steps[i](is_last) then table.remove(steps, i) end
    end
  until not steps[1]
  is_running = false
end

---@param step sediment.linger_step
---@return boolean accepted
return function(step)
  if vm.is_temporary() then return false end
  if is_allowed == nil then is_allowed = claim() end
  is_running = is_running or is_allowed and ngx.timer.at(0, run) ~= nil
  if is_running then steps[#steps + 1] = step end
  return is_running
end
