-- queue:work. Under a scheduler, one coroutine waits for tasks and renews their leases. It starts a
-- *runner* for each, which takes further tasks while there are any. So idle workers cost nothing,
-- and in nginx each task has a timer of its own.
local Outage = require "sediment.queue.work.outage"
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local finish_late = require "sediment.queue.work.late_ack"
local lapses = require "sediment.transaction.unchecked_errors"
local lease = require "sediment.queue.lease"
local open = require "sediment.queue.open"
local pool = require "sediment.queue.work.suspect_lock"
local reason_of = require "sediment.queue.failure_text"
local take = require "sediment.queue.take"
local transient = require "sediment.base.transient"

local new_proxy = rawget(_G, "newproxy")

local SLICE_MS, RETRY_MS = 4, 1000
local RUNNER_MS = 100 -- HAProxy can limit the time for which a coroutine runs.
local LOST_LEASE = "a task has outlasted its lease, and another worker has it; raise lease_ms"
local NO_BACKGROUND = "work: the scheduler cannot start background work here"
local FAILED = "attempt %d of %s-%d@%d has failed: %s"
local POSTPONED = "%s-%d@%d has failed: %s"
local ALONE = "%s-%d@%d may have crashed its worker, so no other task starts until it has ended"
local LAPSE = "a transaction failed: %s; return true if the function has handled that"
local GAVE_UP = "the function has lost its lease; return true if it has finished the task"
local UNFINISHED = "the store was closed before the task was acknowledged"

---@class sediment.queue.work
---@field queue table
---@field state sediment.queue.state
---@field options sediment.queue.options
---@field scheduler sediment.scheduler
---@field life table
---@field f fun(task: sediment.task)
---@field max integer
---@field concurrency integer
---@field timeout_ms number without a scheduler
---@field shutdown_ms integer
---@field tasks table<sediment.task, any> those that run, each with the caller's identity
---@field runners integer
---@field ended integer how many runners have
---@field seen integer that and the pool's changes, when it last looked
---@field renew_ms number when a lease must next be renewed
---@field paused_ms number nothing is taken before this, after a failure
---@field logged_ms number of the last failure of `f` that was logged
---@field outage sediment.queue.work.outage
---@field streak? table without a scheduler: the tasks that it has postponed in a row
---@field closed boolean
---@field is_interrupted fun(): any
local Work = {}
Work.__index = Work

local function is_over(self)
  return self.queue.closed or self.life.closed or self.scheduler:stopping()
end

-- A task that its own function has finished, or that was handed over, is not lost.
local function check_result(self, task, done, message, code)
  if code ~= "fenced" then return done, message, code end
  if task.lease.is_finished or is_over(self) then return true end
  if task.deadline <= core.now(self.state.store) then self.state:warn(LOST_LEASE) end
  return true
end

-- Gives the task back without using up its attempt.
local function release(self, task)
  self.tasks[task] = nil
  if self.life.closed then return true end
  lease.refund(task)
  return lease.retry(task.lease, 0, "")
end

-- A transient failure is not the task's fault, so it uses up no attempt. The worker pauses too,
-- because the next task would probably fail as well, perhaps after it has sent a message.
local function postpone(self, task, raised)
  local own = task.lease
  local message =
    POSTPONED:format(self.state.topic_name, own.partition, own.offset, reason_of(raised, true))
  local pause_ms, delay_ms = self.outage:fail_task(message)
  self.paused_ms = core.monotonic_ms() + pause_ms
  lease.refund(task)
  return lease.retry(own, delay_ms, "")
end

-- An outage fails many tasks, so the log gets one a second.
local function fail(self, task, raised)
  if task.lease.has_transient_failure then return postpone(self, task, raised) end
  local own, reason, now = task.lease, reason_of(raised), core.monotonic_ms()
  if now - self.logged_ms >= RETRY_MS then
    self.logged_ms = now
    self.state:warn(FAILED:format(task.attempt, self.state.topic_name, own.partition, own.offset,
      reason_of(raised, true)))
  end
  if self.scheduler ~= Scheduler.blocking and is_over(self) then return release(self, task) end
  return lease.retry(own, nil, reason)
end

-- Returns whether the function has succeeded, or false and why not. A failure that it returns
-- counts too, and so does one of its own `reject`, `retry` or `tx:ack`. Another failed transaction
-- may not have reached its `tx:ack`, and a function whose `extend` was fenced may have returned
-- early, so those count unless the function returns a true value.
local function judge(self, task)
  local lapse, ok, result, message = lapses.call(self.f, task)
  if not ok then return false, result end
  if task.lease.is_finished then return true end
  if not result and message ~= nil then return false, message end
  if result == false then return false, "the function returned false" end
  if task.lease.failure then return false, task.lease.failure end
  if result then return true end
  if lapse then return false, LAPSE:format(lapse) end
  if task.lease.has_seen_fence then return false, GAVE_UP end
  return true
end

local function call(self, task)
  local since = transient.checkpoint()
  local ok, raised = judge(self, task)
  if not ok then task.lease.has_transient_failure = transient.is(raised, since) end
  return ok, raised
end

local function is_interrupt(raised) -- The standalone interpreter raises this at Ctrl-C.
  return raised == "interrupted!" or type(raised) == "string" and raised:find ":%d+: interrupted!$"
end

local function conclude(self, task, ok, raised)
  if task.lease.is_finished and (ok or self.life.closed) then return true end
  if self.life.closed then return nil, UNFINISHED, "closed" end
  if not ok then return check_result(self, task, fail(self, task, raised)) end
  local done, message, code = lease.ack(task.lease)
  if code ~= "fenced" then return done, message, code end
  check_result(self, task, done, message, code)
  return finish_late(task.lease)
end

-- ---- without a scheduler ----

-- Returns whether `work` may still try again after this failure.
local function is_worth_retrying(self, message, until_ms)
  return core.monotonic_ms() < until_ms and not is_over(self)
    and self.outage.retry:is_transient(message)
end

local function sleep(ms, until_ms)
  core.sleep_ms(math.max(0, math.min(ms, until_ms - core.monotonic_ms())))
end

-- As take.task. Another worker may finish a postponed task, so an outage is checked regularly.
local function take_blocking(self, request)
  local outage, left = self.outage, self.timeout_ms
  local until_ms = core.monotonic_ms() + left
  while not is_over(self) do
    local wait_ms = outage.retry.message and math.min(left, RETRY_MS) or left
    request.prefers_new = outage:prefers_new()
    local task, message, code = take.task(self.state, self.options, request, wait_ms, self.queue)
    if task then
      outage:note_take()
      return task
    elseif not message then
      outage:note_result()
      if wait_ms == left then return nil end
    elseif is_worth_retrying(self, message, until_ms) then
      sleep(outage.retry:fail(message, code), until_ms)
    else
      return nil, message, code
    end
    left = math.max(0, until_ms - core.monotonic_ms())
  end
end

local function settle_blocking(self, task, ok, raised)
  local done, message, code = conclude(self, task, ok, raised)
  local until_ms = not done and core.monotonic_ms() + self.timeout_ms
  while not done do
    if not is_worth_retrying(self, message, until_ms) then return nil, message, code end
    sleep(self.outage:fail_result(message, code), until_ms)
    done, message, code = conclude(self, task, ok, raised)
  end
  if task.lease.has_transient_failure then
    sleep(self.paused_ms - core.monotonic_ms(), core.monotonic_ms() + self.timeout_ms)
  else
    self.outage:note_result(task)
  end
  return true
end

-- Postponed tasks keep coming, so the timeout also ends a streak in which one has failed twice.
local function is_in_vain(self, task)
  if not task.lease.has_transient_failure then
    self.streak = nil
    return false
  end
  self.streak = self.streak or { until_ms = core.monotonic_ms() + self.timeout_ms }
  local id = ("%d@%d"):format(task.lease.partition, task.lease.offset)
  local is_repeated = self.streak[id]
  self.streak[id] = true
  return is_repeated and core.monotonic_ms() >= self.streak.until_ms
end

local function run_blocking(self)
  local request = { max = self.max, takes_suspect = true }
  while not is_over(self) do
    local task, message, code = take_blocking(self, request)
    if not task then return not message or nil, message, code end
    local ok, raised = call(self, task)
    if not ok and is_interrupt(raised) then
      release(self, task)
      error(raised, 0)
    end
    local done, why, its_code = settle_blocking(self, task, ok, raised)
    if not done then return nil, why, its_code end
    if is_in_vain(self, task) then return true end
  end
  return true
end

-- ---- runners ----

-- Unlike a caller that blocks, the background also retries lasting failures.
local function pause(self, message, code)
  self.paused_ms = core.monotonic_ms() + self.outage.retry:fail(message, code)
end

-- The next take would succeed, but that does not show that a task can run again.
local function pause_tasks(self, message, code)
  local pause_ms = self.outage:fail_result(message, code)
  self.paused_ms = core.monotonic_ms() + pause_ms
  return pause_ms
end

local function identity(scheduler)
  return scheduler.host.isolate and scheduler.host.request() or coroutine.running()
end

-- The work is done, so a result that cannot be written, as on a full disk, is written later.
local function settle(self, task, ok, raised)
  local done, message, code = conclude(self, task, ok, raised)
  while not (done or is_over(self)) do
    local pause_ms = pause_tasks(self, message, code)
    self.scheduler:await(function(arm) return arm() or is_over(self) end, pause_ms)
    done, message, code = conclude(self, task, ok, raised)
  end
  if done and not (task.lease.has_transient_failure or self.life.closed) then
    self.outage:note_result(task)
  end
  self.tasks[task] = nil
end

local function running(self)
  local list = {}
  for task in pairs(self.tasks) do list[#list + 1] = task end
  return list
end

-- Returns the time until the next renewal. A runner may take a task meanwhile.
local function renew(self)
  local lease_ms = self.options.lease_ms
  local third = math.ceil(lease_ms / 3)
  local next_ms = self.runners > 0 and third or math.huge
  for _, task in ipairs(running(self)) do
    local now = core.now(self.state.store)
    local left = task.deadline - 2 * third - now
    if now < task.lease.granted_ms then left = 0 end -- The clock has stepped back.
    if left <= 0 and self.tasks[task] then
      local _, message, code = lease.extend(task, lease_ms)
      if is_over(self) then return 0 end
      if message and code ~= "fenced" then self.outage.retry:fail(message, code) end
    else
      next_ms = math.min(next_ms, math.max(1, left))
    end
  end
  self.renew_ms = core.monotonic_ms() + math.min(next_ms, third)
  return next_ms
end

-- Functions that compute without yielding can keep the dispatcher from running.
local function renew_if_due(self)
  if core.monotonic_ms() >= self.renew_ms and not is_over(self) then renew(self) end
end

-- Returns false if the host could not start it.
local function run_task(self, task)
  local scheduler, ok, raised = self.scheduler, nil, nil
  self.tasks[task] = true
  local done, message, code = scheduler:isolate(function()
    renew_if_due(self)
    if is_over(self) then return end
    self.tasks[task] = identity(scheduler)
    ok, raised = call(self, task)
    renew_if_due(self)
  end)
  if code == "script" then ok, raised = false, message end
  if ok ~= nil then settle(self, task, ok, raised) else release(self, task) end
  if not done and ok == nil then pause_tasks(self, message, code) end
  return ok ~= nil
end

local function run_tasks(self, runner)
  local request = { max = self.max, takes_suspect = false }
  local began_ms = core.monotonic_ms()
  local resumed_ms = began_ms
  while runner.task and run_task(self, runner.task) do
    if core.monotonic_ms() - resumed_ms >= SLICE_MS / pool.busy then
      self.scheduler:sleep(1)
      resumed_ms = core.monotonic_ms()
    end
    if is_over(self) or pool.owner() or resumed_ms - began_ms >= RUNNER_MS then return end
    if self.outage.retry.message and core.monotonic_ms() < self.paused_ms then return end
    request.prefers_new = self.outage:prefers_new()
    runner.task = take.once(self.state, self.options, request)
  end
end

local function end_runner(self, is_suspect)
  pool.leave(self)
  if is_suspect then pool.unlock(self, true) end
  self.runners, self.ended = self.runners - 1, self.ended + 1
  self.scheduler:notify()
end

local function run(runner)
  local self, is_suspect = runner.work, runner.task.lease.is_suspect
  local ok, raised = pcall(run_tasks, self, runner)
  if runner.task then self.tasks[runner.task] = nil end
  if not (ok or is_over(self)) then pause(self, reason_of(raised, true)) end
  end_runner(self, is_suspect)
end

local function start_runner(self, task)
  local own = task.lease
  self.tasks[task], self.runners = true, self.runners + 1
  if own.is_suspect then
    pool.begin_suspect()
    self.state:warn(ALONE:format(self.state.topic_name, own.partition, own.offset))
  end
  pool.unlock(self)
  if self.scheduler:spawn(run, { work = self, task = task }) then return end
  end_runner(self, own.is_suspect)
  pause_tasks(self, "the scheduler cannot start a worker")
  release(self, task)
end

-- ---- the dispatcher ----

-- A take can yield, so it counts as busy. A runner takes that over.
local function take_one(self, takes_suspect)
  local request =
    { max = self.max, takes_suspect = takes_suspect, prefers_new = self.outage:prefers_new() }
  pool.enter()
  local ok, task, claim, code = pcall(take.once, self.state, self.options, request)
  if not (ok and task) then pool.leave(self) end
  if not ok then error(task, 0) end
  return task, claim, code
end

local function dispatch_once(self)
  self.seen = self.ended + pool.changes
  local timeout_ms, paused_ms = renew(self), self.paused_ms - core.monotonic_ms()
  if is_over(self) then return end
  if paused_ms > 0 then pool.unlock(self) end
  if self.runners >= self.concurrency or paused_ms > 0 or pool.excludes(self) then
    self.scheduler:await(function(arm) return arm() or self.is_interrupted() end,
      paused_ms > 0 and math.min(timeout_ms, paused_ms) or timeout_ms)
    return
  end
  local patience_ms, ends = pool.patience_ms(self), take.ends(self.state)
  local task, claim, code = take_one(self, patience_ms == 0)
  if task then
    self.outage:note_take()
    return start_runner(self, task)
  end
  if is_over(self) then return end
  if task == nil then return pause(self, claim, code) end
  if self.runners == 0 then self.outage:note_result() end
  if self.outage.retry.message then timeout_ms = math.min(timeout_ms, RETRY_MS) end
  if claim.has_suspect and pool.owner() ~= self then return pool.lock(self) end
  if not claim.has_suspect then pool.unlock(self) end
  take.wait(self.state, ends, claim, math.min(timeout_ms, patience_ms), self)
end

--- Lets other workers take the running tasks after `shutdown_ms`, without using up an attempt.
function Work:hand_over()
  for _, task in ipairs(running(self)) do
    if self.life.closed then return end
    if self.tasks[task] and task.lease.attempts == task.attempt then
      lease.refund(task)
      lease.extend(task, self.shutdown_ms)
    end
  end
end

local function dispatch(self)
  while not is_over(self) do
    local ok, raised = pcall(dispatch_once, self)
    if not (ok or is_over(self)) then pause(self, reason_of(raised, true)) end
  end
  pool.unlock(self, true)
  pcall(self.hand_over, self)
  self.scheduler:await(function(arm) return arm() or self.runners == 0 end)
end

-- ---- the queue's interface ----

--- Whether the caller is the function of one of its tasks.
---@return boolean
function Work:is_inside()
  local me = identity(self.scheduler)
  for _, runner in pairs(self.tasks) do
    if runner == me then return true end
  end
  return false
end

-- `nginx -s stop` and HAProxy close the Lua state without letting its coroutines end. Until then
-- the store keeps the returned object, and its finalizer runs before those of older objects.
-- Elsewhere, an uncaught error closes the state too, and that is a crash.
local function hand_over_at_exit(self)
  if not self.scheduler.host.closes_state then return nil end
  local function finalize()
    if not self.life.queue_finalizers[self] or self.life.closed then return end
    local life, state = self.life, self.state
    life.scheduler, life.spare_attempt = nil, false
    state.scheduler, state.table.scheduler = Scheduler.blocking, Scheduler.blocking
    pcall(self.hand_over, self)
  end
  if not new_proxy then return setmetatable({}, { __gc = finalize }) end
  local proxy = new_proxy(true)
  getmetatable(proxy).__gc = finalize
  return proxy
end

local function finish(self, ok, ...)
  self.queue.works[self], self.life.on_close[self] = nil, nil
  self.life.queue_finalizers[self] = nil
  self.outage.retry:clear()
  open.release(self.state)
  self.scheduler:notify()
  if not ok then error((...), 0) end
  return ...
end

local function run_in_background(self) finish(self, pcall(dispatch, self)) end

---@param queue table
---@param f fun(task: sediment.task)
---@param given table the checked options
---@return true?, string?, string?
function Work.start(queue, f, given)
  local state = queue.state
  state.life.queue_finalizers = state.life.queue_finalizers or {}
  local self = setmetatable({
    queue = queue, state = state, options = queue.options, scheduler = state.scheduler,
    life = state.life, f = f, max = given.max, concurrency = given.concurrency,
    timeout_ms = given.timeout_ms, shutdown_ms = given.shutdown_ms, tasks = {}, runners = 0,
    ended = 0, seen = 0, renew_ms = 0, paused_ms = 0, logged_ms = -math.huge, closed = false,
    outage = Outage.new(state),
  }, Work)
  function self.is_interrupted() return self.seen ~= self.ended + pool.changes or is_over(self) end
  state.users, queue.works[self] = state.users + 1, true
  if self.scheduler == Scheduler.blocking then return finish(self, pcall(run_blocking, self)) end
  pool.join(self)
  self.life.on_close[self] = Work.hand_over
  self.life.queue_finalizers[self] = hand_over_at_exit(self)
  if self.scheduler:spawn(run_in_background, self) then return true end
  return finish(self, true, nil, NO_BACKGROUND, "unsupported")
end

return Work
