-- Runs long-lived work as light threads of one timer, since nginx limits the running timers. The
-- threads are reused, because nginx frees them only when their timer ends.
local core = require "sediment.core"
local semaphore = require "ngx.semaphore"

local background = {}

local RETRY_MS, IDLE_SECONDS = 1000, 3600

local queue, watchers = {}, {}
local threads, idle, busy = 0, 0, 0
local alarm
local requested_ms, watching = -RETRY_MS, false

local function work()
  threads = threads + 1
  while queue[1] or busy > 0 do
    local job = table.remove(queue, 1)
    if job then
      busy = busy + 1
      if idle == 0 then ngx.thread.spawn(work) end
      local ok, failure = pcall(job)
      if not ok then ngx.log(ngx.ERR, "sediment: ", tostring(failure)) end
      busy = busy - 1
    else
      idle = idle + 1
      alarm:wait(IDLE_SECONDS)
      idle = idle - 1
    end
  end
  threads, requested_ms = threads - 1, -RETRY_MS
  if idle > 0 then alarm:post(1) end
end

local function run(premature)
  if premature or threads > 0 or not queue[1] then return end
  alarm = assert(semaphore.new())
  work()
end

-- nginx drops timers when too many are running, so a periodic one takes over in that case. nginx
-- also runs it when the worker begins to exit.
local function watch(premature)
  for watcher in pairs(watchers) do watcher() end
  run(premature)
end

--- Calls `watcher` every second, and when the worker begins to exit.
---@param watcher function
function background.watch(watcher) watchers[watcher] = true end

--- Calls `job` soon, where it may yield. It must return when the worker is exiting.
---@param job function
function background.start(job)
  queue[#queue + 1] = job
  if threads > 0 then return alarm:post(1) end
  if ngx.get_phase() == "exit_worker" then return end
  watching = watching or ngx.timer.every(RETRY_MS / 1000, watch)
  if core.monotonic_ms() - requested_ms >= RETRY_MS then
    requested_ms = core.monotonic_ms()
    ngx.timer.at(0, run)
  end
end

return background
