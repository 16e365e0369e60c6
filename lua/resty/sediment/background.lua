-- Runs long-lived work as light threads of one timer, since nginx limits the running timers. The
-- threads are reused, because nginx frees them only when their timer ends.
local core = require "sediment.core"
local event_loop = require "resty.sediment.event_loop"
local semaphore = require "ngx.semaphore"
local vm = require "resty.sediment.vm"

local background = {}

local RETRY_MS, IDLE_SECONDS, TEMPORARY_WATCH_SECONDS = 1000, 3600, 0.1

local EXITED = "sediment: ngx.exit in a callback has stopped this worker's background work, " ..
  "including its jobs, mirrors and followed tables; remove the call and reload"

local queue, watchers = {}, {}
local lasting = setmetatable({}, { __mode = "k" })
local threads, idle, busy = 0, 0, 0
local alarm, alive
local requested_ms, watching = -RETRY_MS, false

-- nginx does not report that a timer was ended, but it removes the timer's waiters from semaphores.
local function stay(sign)
  repeat until sign:wait(IDLE_SECONDS)
end

--- Marks the current timer as background work, which does not keep a temporary VM in use. It waits
--- for a post to `sign`, whose count is negative until then, or until nginx ends the timer.
---@param sign any a semaphore
function background.adopt(sign)
  ngx.ctx[background] = true
  ngx.thread.spawn(stay, sign)
end

--- Notes that the current thread belongs to a timer that may never end.
function background.mark_lasting() lasting[coroutine.running()] = true end

---@return boolean
function background.is_lasting() return lasting[coroutine.running() or false] == true end

local function call_watchers()
  for watcher in pairs(watchers) do watcher() end
end

local function work()
  threads = threads + 1
  background.mark_lasting()
  while queue[1] or busy > 0 do
    local job = table.remove(queue, 1)
    if job then
      busy = busy + 1
      if idle == 0 then ngx.thread.spawn(work) end
      local ok, failure = pcall(job)
      if not ok then ngx.log(ngx.ERR, "sediment: ", tostring(failure)) end
      busy = busy - 1
      if ngx.worker.exiting() then call_watchers() end -- nginx may have dropped their last timer.
    else
      idle = idle + 1
      alarm:wait(IDLE_SECONDS)
      idle = idle - 1
    end
  end
  threads, requested_ms = threads - 1, -RETRY_MS
  if threads == 0 then alive:post(1) end
  if idle > 0 then alarm:post(1) end
end

-- Takes the place of the periodic timer, which cannot be cancelled and would keep the VM for ever.
local function watch_temporary()
  repeat
    ngx.sleep(TEMPORARY_WATCH_SECONDS)
    call_watchers()
  until busy == 1 and not queue[1]
  watching = false
end

-- Also in an exiting worker, where a table that was just opened must still be followed.
local function run(premature)
  -- nginx runs premature timers just before it polls, and would not notice a posted semaphore.
  if premature and queue[1] then ngx.sleep(0.001) end
  if threads > 0 or not queue[1] then return end
  alarm, alive = assert(semaphore.new()), assert(semaphore.new())
  background.adopt(alive)
  event_loop.wake_soon()
  work()
end

-- nginx drops timers when too many are running, so a periodic one takes over in that case. nginx
-- also runs it when the worker begins to exit.
local function watch(premature)
  if threads > 0 and alive and alive:count() >= 0 then
    alive = nil
    ngx.log(ngx.ERR, EXITED)
  end
  call_watchers()
  run(premature)
end

--- Calls `watcher` every second, and when the worker begins to exit.
---@param watcher function
function background.watch(watcher) watchers[watcher] = true end

--- Whether the worker is exiting, or the caller is background work that no request needs any more.
---@return boolean
function background.stopping()
  if ngx.worker.exiting() then return true end
  if not vm.is_temporary() then return false end
  if ngx.ctx[background] then return not vm.has_users() end
  vm.use()
  return false
end

--- Calls `job` soon, where it may yield. It must return once `stopping` is true.
---@param job function
---@return false? started false if nginx has no timer for it
function background.start(job)
  queue[#queue + 1] = job
  if vm.is_temporary() then
    if not ngx.ctx[background] then vm.use() end
    if not watching then queue[#queue + 1], watching = watch_temporary, true end
  end
  if threads > 0 then
    alarm:post(1)
    return event_loop.wake_soon()
  end
  if ngx.get_phase() == "exit_worker" then return end
  watching = watching or ngx.timer.every(RETRY_MS / 1000, watch)
  if core.monotonic_ms() - requested_ms < RETRY_MS then return end
  if ngx.timer.at(0, run) then
    requested_ms = core.monotonic_ms()
  elseif not watching then
    table.remove(queue)
    return false
  end
end

return background
