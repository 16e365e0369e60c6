-- The option `time_limit_ms` of queue:work. A function cannot be stopped, so its attempt fails and
-- its runner is *abandoned*: it ends when the function returns, and another takes its place.
local attempt = require "sediment.queue.work.attempt"
local core = require "sediment.core"

local time_limit = {}

local MOST_ABANDONED = 64 -- Each may hold one of nginx's 256 timers.
local OVERDUE = "the function has not returned within time_limit_ms (%d)"
local EXHAUSTED = "%d functions are still running after time_limit_ms, so no more are replaced"

-- Those of all queues, since the timers are the process's. A runner ends with its coroutine.
local abandoned = setmetatable({}, { __mode = "k" })

local function count_abandoned()
  local count = 0
  for runner in pairs(abandoned) do
    if not runner.work.life.closed then count = count + 1 end
  end
  return count
end

--- Call when a runner ends. Returns whether it was abandoned, and so has no place to free.
---@param runner table
---@return boolean
function time_limit.forget(runner)
  local was_abandoned = abandoned[runner] ~= nil
  abandoned[runner], runner.work.overdue[runner] = nil, nil
  return was_abandoned
end

local function free_places(work, end_runner)
  for runner in pairs(work.overdue) do
    if count_abandoned() >= MOST_ABANDONED then
      return work.state:warn(EXHAUSTED:format(MOST_ABANDONED))
    end
    abandoned[runner], work.overdue[runner] = true, nil
    end_runner(runner)
  end
end

local function fail(work, runner)
  local task = runner.task
  work.limits[runner], work.tasks[task], task.lease.is_overdue = nil, nil, true
  work.overdue[runner] = true
  if task.lease.is_finished then return end
  -- If this fails, the lease expires.
  attempt.write_outcome(work, task, false, OVERDUE:format(work.time_limit_ms))
end

local function earliest(work)
  local first, first_ms = nil, math.huge
  for runner, until_ms in pairs(work.limits) do
    if until_ms < first_ms then first, first_ms = runner, until_ms end
  end
  return first, first_ms - core.monotonic_ms()
end

--- Fails the attempts that are overdue. Returns the time until the next can be.
---@param work sediment.queue.work
---@param end_runner fun(runner: table) frees its place
---@return number
function time_limit.enforce(work, end_runner)
  if not work.time_limit_ms then return math.huge end
  local runner, left_ms = earliest(work)
  while left_ms <= 0 and not work:is_over() do
    fail(work, runner)
    runner, left_ms = earliest(work)
  end
  free_places(work, end_runner)
  if work.runners == 0 then return math.huge end
  return math.min(left_ms, work.time_limit_ms) -- A runner may start another task meanwhile.
end

return time_limit
