-- Lets one coroutine at a time change an in-memory table, so that records are applied, and
-- callbacks called, in order.
--
-- A job is one such turn. It can be taken from a coroutine that will not resume. If that coroutine
-- resumes after all, it finds `job.is_over` set, and must change nothing more.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local fiber_id = require "sediment.scheduler.fiber_id"
local transient = require "sediment.base.transient"

local turn = {}

local PAUSE_MAX_MS = 500

turn.TAKEN = "the table is already being updated, by the caller of this callback or in another "
  .. "coroutine"
local SLOW = "timed out; the table is fetching records over a slow link in the background"

-- nginx replaces coroutine.status with one that knows only the current request.
local status = rawget(coroutine, "_status") or coroutine.status

-- Weak, since plain Lua cannot tell a dropped coroutine from one that is merely suspended.
local jobs = setmetatable({}, { __mode = "kv" })

-- A host may drop a coroutine without notice. It then never returns from its pause.
local function is_abandoned(job)
  if job.request then
    if not job.state.scheduler.host.has_thread(job.request, job.thread) then return true end
  elseif job.thread and status(job.thread) == "dead" then
    return true
  end
  local now = core.monotonic_ms()
  if job.pauses ~= job.seen_pauses then job.seen_pauses, job.seen_ms = job.pauses, now end
  return job.pauses % 2 == 1 and now - job.seen_ms >= PAUSE_MAX_MS
end

turn.is_abandoned = is_abandoned

--- Ends the current job, if there is one.
---@param state table
function turn.revoke(state)
  local job = jobs[state]
  if job then job.is_over, jobs[state] = true, nil end
end

---@param state table
---@return table? job
function turn.holder(state)
  local job = jobs[state]
  if not (job and is_abandoned(job)) then return job end
  turn.revoke(state)
  if job.reader then job.reader:close() end
end

--- Whether the caller is a callback of the current job. Without a scheduler, any caller may be.
---@param state table
---@return boolean
function turn.is_inside(state)
  if not jobs[state] then return false end
  local job = turn.holder(state)
  return job ~= nil and (not state.pace or job.thread == coroutine.running())
end

--- Whether the current job is executing, so that the caller is certainly one of its callbacks.
---@param state table
---@return boolean
function turn.is_running(state)
  local job = jobs[state]
  local now = job and job.fiber == fiber_id() and (job.thread and status(job.thread) or "running")
  return now == "running" or now == "normal"
end

---@param state table
---@return boolean
function turn.can_wait(state) return state.scheduler:can_yield() and not turn.is_inside(state) end

--- Makes the caller the coroutine of a job.
---@param job table
function turn.claim(job)
  local request = job.state.scheduler.host.request
  job.thread, job.fiber, job.request = coroutine.running(), fiber_id(), request and request()
end

-- `job` lives until here: compiled code would let go of it once it is in the weak table.
local function leave(job, ok, ...)
  if jobs[job.state] == job then jobs[job.state] = nil end
  if job.reader then job.reader:close() end
  if not ok then error(..., 0) end
  return ...
end

--- Returns the results of `work(job, ...)`, or `busy` if it cannot wait for its turn. It waits no
--- longer than the store's timeout for a job that has more time than that.
---@param state table
---@param work function
---@return ...
function turn.take(state, work, ...)
  local since_ms
  while turn.holder(state) do
    if not turn.can_wait(state) then return nil, turn.TAKEN, "busy" end
    local allowance, now = state.allowance, core.monotonic_ms()
    since_ms = since_ms or now
    if allowance and allowance:is_in_use() and now - since_ms >= allowance.timeout_ms then
      return transient.fail(SLOW, "timeout")
    end
    state.scheduler:sleep(1)
    if state.closed or state.life.closed then return backend.closed() end
  end
  local job = { state = state, thread = false, fiber = false, request = false, pauses = 0 }
  turn.claim(job)
  job.is_following = state.follower == job.thread
  jobs[state] = job
  return leave(job, pcall(work, job, ...))
end

--- Lets other requests run, if it is time to. `job.pauses` is odd meanwhile.
---@param job table
---@param bytes integer
function turn.pace(job, bytes)
  job.pauses = job.pauses + 1
  job.state.pace(bytes)
  if job.state.life.closed then job.is_over = true end
  job.pauses = job.pauses + 1
end

return turn
