-- *Stray* polls: those that a scheduler's coroutine makes while a transaction's function runs in
-- another coroutine. claims.lua has the polls of the function itself.
--
-- Lua does not tell who has spawned a coroutine, so the records may be for that run of the function
-- or for the coroutine itself. The consumer's next use decides:
--
--  * If the run uses the consumer, it *adopts* the records, as if it had polled them itself.
--  * If the polling coroutine commits, seeks or starts a transaction, the records are its own.
--  * If the run has not committed and its successor uses the consumer, the records are *lost*, and
--    the consumer is rewound to deliver them again.
--
-- For example, a function polls in a thread from `ngx.thread.spawn`, and then has a conflict. Its
-- second run spawns another thread, whose poll gets the same records again. But a program that
-- commits its records before it polls again is never affected by an unrelated transaction.
local strays = {}

--- A *run* is one call of a transaction's function, and an *attempt* is the object that successive
--- runs reuse. This describes a run that was open when a poll began, also after it has ended.
---@class sediment.open_run
---@field attempt sediment.claimant
---@field thread any the coroutine of its function
---@field state "open"|"committed"|"failed"
---@field rewinds table<table, integer> by backend: `backend.rewinds` when the run first saw a poll

--- The uncommitted records of a consumer's stray polls, which it keeps in `backend.stray`.
---@class sediment.stray
---@field polled sediment.polled
---@field thread any the coroutine of the first poll
---@field runs table<sediment.open_run, true> those that were open during the first poll
---@field absent_runs table<sediment.open_run, true> those of them that have missed a later poll
---@field is_shared boolean another coroutine has begun a poll since
---@field is_independent boolean the coroutine has also polled while no transaction was open

local NONE = {}

local function has_seen_all_polls(stray, run)
  return stray.runs[run] and not stray.absent_runs[run]
end

-- ---- noting polls ----

--- Notes that a poll of the consumer begins while the attempt is open, and returns its run.
---@param attempt any
---@param backend table
---@return sediment.open_run
function strays.note_poll(attempt, backend)
  local run = attempt.open_run
    or { attempt = attempt, thread = attempt.thread, state = "open", rewinds = {} }
  attempt.open_run = run
  run.rewinds[backend] = run.rewinds[backend] or backend.rewinds or 0
  return run
end

local function note_poller(stray, thread)
  if stray.thread ~= thread then stray.is_shared = true end
end

local function note_later_poll(stray, thread, open_runs)
  note_poller(stray, thread)
  for run in pairs(stray.runs) do
    if not open_runs[run] then stray.absent_runs[run] = true end
  end
end

--- Notes a poll that has taken records outside any transaction's function. Returns where to note
--- their offsets, or nil if they cannot be for a transaction.
---@param backend table
---@param thread any
---@param open_runs? table<sediment.open_run, true> when the poll began; nil if there were none
---@return sediment.polled?
function strays.record(backend, thread, open_runs)
  if not open_runs then backend.independent_thread = thread end
  local stray = backend.stray
  if stray then
    note_later_poll(stray, thread, open_runs or NONE)
    return stray.polled
  end
  if not open_runs then return nil end
  backend.stray = {
    polled = {}, thread = thread, runs = open_runs, absent_runs = {},
    is_shared = false, is_independent = backend.independent_thread == thread,
  }
  return backend.stray.polled
end

--- Forgets the stray polls of a coroutine that starts a transaction, since it polled for itself.
---@param backend? table
---@param thread any
function strays.disown(backend, thread)
  local stray = backend and backend.stray
  if backend and stray and stray.thread == thread then backend.stray = nil end
end

-- ---- lost records ----

--- Makes the consumer deliver these records again. Every open run that has seen a poll must then
--- be repeated, since it may have used these records.
---@param attempt sediment.claimant
---@param backend table
---@param polled sediment.polled
function strays.rewind(attempt, backend, polled)
  backend.rewinds = (backend.rewinds or 0) + 1
  attempt:rewind(backend, polled)
end

-- Whether a poll comes from a retry of `run`. `attempts` are those that the poll may be for. If one
-- of them has seen every stray poll, it is merely continuing. Otherwise there must be a sign that
-- `run` is over: a later transaction polls a group's consumer, or nginx may have ended the request.
local function is_successor_poll(backend, attempts, run)
  for _, attempt in ipairs(attempts) do
    local continues_stray_polls = has_seen_all_polls(backend.stray, attempt.open_run)
    if continues_stray_polls then return false end
  end
  local is_for_later_transaction = backend.group and attempts[1]
  -- In nginx, only the runs of a poll's own request see it. That request may have been aborted.
  local host_has_requests = run.attempt.request_of
  return is_for_later_transaction or host_has_requests
end

-- Whether a use of the consumer in `thread` shows that the stray records were lost with a run.
local function is_lost_with(run, backend, thread, polling_attempts)
  if run.state == "committed" then return false end
  local stray = backend.stray
  local has_polled_for_itself = stray.is_independent or stray.thread == thread
  if has_polled_for_itself then return false end
  local is_caller_of_failed_run = run.state == "failed" and run.thread == thread
  if is_caller_of_failed_run then return true end
  return polling_attempts and is_successor_poll(backend, polling_attempts, run)
end

--- Rewinds the consumer if its stray records are lost, and forgets them once all of their runs have
--- committed. Call it before each use of a consumer that has stray records.
---@param backend table
---@param thread any the coroutine that uses the consumer
---@param polling_attempts? sediment.claimant[] if the use is a poll, the attempts it may be for
function strays.review(backend, thread, polling_attempts)
  local stray, have_all_committed = backend.stray, true
  for run in pairs(stray.runs) do
    if is_lost_with(run, backend, thread, polling_attempts) then
      backend.stray = nil
      return strays.rewind(run.attempt, backend, stray.polled)
    end
    if run.state ~= "committed" then have_all_committed = false end
  end
  if have_all_committed then
    backend.stray = nil
  elseif polling_attempts then
    note_poller(stray, thread) -- A poll counts even if it returns nothing.
  end
end

-- ---- adopted records ----

-- Whether some of the records may be for another run, since several coroutines have polled them.
local function may_be_for_other_run(stray, own_run)
  if not stray.is_shared then return false end
  for run in pairs(stray.runs) do
    if run ~= own_run and run.state ~= "committed" then return true end
  end
  return false
end

--- Makes an attempt that uses the consumer the owner of what was polled during its run. Returns
--- false if the attempt must run again, because the consumer's positions cover records that it has
--- not had, or lack some that it has had.
---@param attempt any
---@param backend table
---@param has_own_offsets? boolean it passes offsets of its own instead of those positions
---@return boolean
function strays.adopt(attempt, backend, has_own_offsets)
  local stray, run = backend.stray, attempt.open_run
  backend.stray = nil
  local rewinds_at_first_poll = run and run.rewinds[backend]
  if not rewinds_at_first_poll then return true end -- Nothing was polled during the run.

  -- The records are the coroutine's own, and the attempt does not commit the positions after them.
  if stray and stray.is_independent and has_own_offsets then return true end
  if stray and stray.thread ~= attempt.thread then
    attempt.polled = attempt.polled or {}
    attempt.polled[backend], backend.claim = stray.polled, attempt
    if not has_seen_all_polls(stray, run) or may_be_for_other_run(stray, run) then return false end
  end
  return rewinds_at_first_poll == (backend.rewinds or 0)
end

return strays
