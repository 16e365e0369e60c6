-- Runs long-lived work as light threads of one timer, since nginx limits the running timers.
local core = require "sediment.core"
local semaphore = require "ngx.semaphore"

local background = {}

local RETRY_MS = 1000

local queue, finished = {}, {}
local alarm -- Its presence means that the timer is running.
local requested_ms, watching = -RETRY_MS, false

local function guarded(job)
  local ok, failure = pcall(job.work, job.argument)
  if not ok then ngx.log(ngx.ERR, "sediment: ", tostring(failure)) end
  finished[#finished + 1] = job
  alarm:post(1)
end

local function run(premature)
  if premature or alarm or not queue[1] then return end
  alarm = assert(semaphore.new())
  local running = 0
  while queue[1] or running > 0 do
    if queue[1] then
      local job = table.remove(queue, 1)
      job.thread, running = ngx.thread.spawn(guarded, job), running + 1
    elseif finished[1] then
      ngx.thread.wait(table.remove(finished).thread)
      running = running - 1
    else
      alarm:wait(1)
    end
  end
  alarm, requested_ms = nil, -RETRY_MS
end

--- Calls `work(argument)` soon, where it may yield. It must return when the worker is exiting.
---@param work function
---@param argument any
function background.start(work, argument)
  queue[#queue + 1] = { work = work, argument = argument }
  if alarm then return alarm:post(1) end
  -- nginx drops timers when too many are running, so a periodic one takes over in that case.
  watching = watching or ngx.timer.every(RETRY_MS / 1000, run)
  if core.monotonic_ms() - requested_ms >= RETRY_MS then
    requested_ms = core.monotonic_ms()
    ngx.timer.at(0, run)
  end
end

return background
