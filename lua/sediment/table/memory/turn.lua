-- Lets one coroutine at a time change an in-memory table, so that records are applied, and
-- callbacks called, in order.
--
-- A job is one such turn. It can be taken from a coroutine that will not resume. If that coroutine
-- resumes after all, it finds `job.is_over` set, and must change nothing more.
local turn = {}

turn.TAKEN = "the table is already being updated, by the caller of this callback or in another "
  .. "coroutine"

-- nginx replaces coroutine.status with one that knows only the current request.
local status = rawget(coroutine, "_status") or coroutine.status

-- Weak, since plain Lua cannot tell a dropped coroutine from one that is merely suspended.
local jobs = setmetatable({}, { __mode = "kv" })

local function is_abandoned(job)
  local scheduler = job.state.scheduler
  if scheduler then return scheduler.is_abandoned(job) end
  return job.thread ~= nil and status(job.thread) == "dead"
end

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

-- `job` lives until here: compiled code would let go of it once it is in the weak table.
local function leave(job, ok, ...)
  if jobs[job.state] == job then jobs[job.state] = nil end
  if job.reader then job.reader:close() end
  if not ok then error(..., 0) end
  return ...
end

--- Returns the results of `work(job, ...)`, or `busy` if it is another job's turn.
---@param state table
---@param work function
---@return ...
function turn.take(state, work, ...)
  if turn.holder(state) then return nil, turn.TAKEN, "busy" end
  local job = { state = state, thread = coroutine.running(), pauses = 0 }
  if state.scheduler then state.scheduler.begin(job) end
  jobs[state] = job
  return leave(job, pcall(work, job, ...))
end

--- Lets other requests run, if it is time to. `job.pauses` is odd meanwhile.
---@param job table
---@param bytes integer
function turn.pace(job, bytes)
  job.pauses = job.pauses + 1
  job.state.pace(bytes)
  job.pauses = job.pauses + 1
end

return turn
