-- What a job with views does between its reads: slices of the rebuild and of scans, and the rounds
-- after which an edit counts as failed, a mirrored input as loaded, or a single run as done.
local Rounds = require "sediment.job.view.rounds"
local ends = require "sediment.job.input.ends"
local errors = require "sediment.base.errors"
local failures = require "sediment.job.view.failures"
local loading = require "sediment.job.view.loading"
local memo = require "sediment.job.view.memo"
local rebuild = require "sediment.job.view.rebuild"
local scans = require "sediment.job.view.scans"
local schedule = require "sediment.job.commit.schedule"
local start = require "sediment.job.view.start"
local states = require "sediment.job.view.states"

local POLL_MS = 250

-- ---- slices ----

local function rebuild_slice(job)
  local view = job.busy_view
  if not rebuild.slice(view) then return end
  states.update(job)
  if not job.is_building then rebuild.finish(job) end
  if not view.phases then loading.poll(job) end
  schedule.commit(job.run)
end

-- The rebuild and all scans take turns, since each can be long.
local function take_slice(job)
  local run = job.run
  job:make_room()
  local scan, view, prefix = scans.first_by(job.views, "turn")
  job.turns = job.turns + 1
  schedule.note_change(run)
  local may_rebuild = job.busy_view and not loading.holds_rebuild(job, job.busy_view)
  job.is_waiting = not (may_rebuild or scan)
  if may_rebuild and (not scan or job.turns % 2 == 1) then return rebuild_slice(job) end
  if not scan then return end
  -- A scan sees only committed keys, and the readers of a view only its committed rows.
  local has_new_rows = prefix == memo.CHANGED
    and (view.out.writes:count() > 0 or next(view.tentative))
  if scan.ready > run.storage.serial or has_new_rows then schedule.commit(run) end
  -- That list must keep up with the records, so its slices yield instead of ending early.
  if prefix == memo.CHANGED then run.pause_at = run.return_at end
  schedule.note_change(run)
  scan.turn = job.turns
  view:scan(prefix)
  if not job:has_work() then schedule.commit(run) end
end

-- ---- rounds ----

local function needs_rounds(job)
  if job.busy_view then return false end
  if job.is_building and not job.failure then return true end
  return job.is_loading and not job.unloaded or not job.run.options.follow
end

-- An extra round reads what the last view has written, so that a single run leaves no lag.
local function new_rounds(job)
  local run = job.run
  return Rounds.new(job.plan.depth + 1, {
    ends = function() return ends.of(run.source.topics) end,
    has_reached = function(goal) return ends.reached(goal, run.source:positions()) end,
    commit = function() schedule.commit(run) end,
    status = function() return not job.busy_view and job.status or nil end,
  })
end

-- A visit may have failed on a row whose record was still unread, so only this is the verdict.
local function conclude(job)
  local run = job.run
  schedule.commit(run)
  job.rounds, job.failure = nil, not job.busy_view and failures.explain(job) or nil
  run.unsaved = job.failure ~= nil or job.is_loading
  job.is_loading = job.unloaded ~= nil
  schedule.commit(run)
  if not job.failure or run.host.outlives_failed_edit then return end
  job:sync()
  run.has_lasting_failure = true
  errors.fail("script", "%s", job.failure)
end

-- ---- a step ----

local function poll(job)
  local run = job.run
  if not job.poll_at then
    for _, view in ipairs(job.views) do view:retry_failures() end
    if job.bytes > 0 then schedule.note_change(run) end
  end
  job.poll_at = run.now() + POLL_MS
  loading.poll(job)
  if job.readiness:poll() then schedule.note_change(run) end
  -- The command begins maintenance only after its backlog, but rows expire meanwhile.
  if run.host.on_caught_up then start.sweep(run.script, run.options) end
end

--- Ends each step. Returns whether a single run must continue.
---@param job sediment.view.job
---@param has_read boolean
---@return boolean
return function(job, has_read)
  local run = job.run
  if start.sum_of_log_starts(job.topics) ~= job.log_starts then
    errors.fail("resync", start.NEW_LOGS)
  end
  if run.now() >= (job.poll_at or 0) then poll(job) end
  job.is_waiting = false
  -- Slices can write more than the job reads between them.
  if job:has_work() and not job.is_behind then take_slice(job) end
  job.is_behind = false
  job:schedule_commit(has_read)
  job.rounds = needs_rounds(job) and (job.rounds or new_rounds(job)) or nil
  if not (job.rounds and job.rounds:advance()) then return true end
  conclude(job)
  return job.busy_view ~= nil
end
