-- Moves a table's callbacks out of background work that never ends, where nginx would not free what
-- they allocate (Scheduler:isolate). The holder of the turn lends it to the new coroutine.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local turn = require "sediment.table.update.lock"

local isolation = {}

--- What a function returns to be called again in a new coroutine.
isolation.MORE = {}

local EXITED = "ngx.exit was called in a table's callback; remove the call and reload"

--- Whether `run` would move a function.
---@param job table
---@return boolean
function isolation.is_needed(job)
  local state = job.state
  return state.has_callbacks and not job.renew_ms and state.scheduler:is_lasting()
end

--- Whether a function that was given to `run` should return MORE.
---@param job table
---@return boolean
function isolation.is_due(job)
  return job.renew_ms ~= nil and core.monotonic_ms() >= job.renew_ms
end

local function run_once(job, f, a, b, c)
  local ok, result, message, code = true, nil, turn.TAKEN, "busy" ---@type boolean, any, any, any
  local function call()
    if job.state.closed or job.state.life.closed then job.is_over = true end
    if job.is_over then return end
    turn.claim(job)
    job.renew_ms = core.monotonic_ms() + Scheduler.RENEW_MS
    ok, result, message, code = pcall(f, job, a, b, c)
  end
  local thread, request = job.thread, job.request
  local function call_and_hand_back()
    call()
    job.thread, job.request = thread, request
  end
  local _, _, failure = job.state.scheduler:isolate(call_and_hand_back, true)
  if failure == "busy" then call() end -- Using more memory is better than falling behind.
  job.renew_ms = nil
  if failure == "script" then
    job.is_over = true
    error(EXITED, 0)
  end
  if not ok then error(result, 0) end
  return result, message, code
end

--- Returns three results of `f(job, a, b, c)`, or `busy` if the job has ended before its call.
---@param job table
---@param f function
---@return any, any, any
function isolation.run(job, f, a, b, c)
  if not isolation.is_needed(job) then return f(job, a, b, c) end
  local result, message, code
  repeat result, message, code = run_once(job, f, a, b, c) until result ~= isolation.MORE
  return result, message, code
end

return isolation
