-- What a job with views does after the reads of each step. It takes one slice of the rebuild or of
-- a scan, polls the mirrors and the views of other jobs, and draws conclusions once the views have
-- caught up.
local Rounds = require "sediment.job.view.rounds"
local budget = require "sediment.job.view.budget"
local changes = require "sediment.job.view.changes"
local commit = require "sediment.job.view.commit"
local ends = require "sediment.job.input.ends"
local errors = require "sediment.base.errors"
local failed_edit = require "sediment.job.view.failed_edit"
local memo = require "sediment.job.view.memo"
local rebuild = require "sediment.job.view.rebuild"
local scans = require "sediment.job.view.scans"
local schedule = require "sediment.job.commit.schedule"
local states = require "sediment.job.view.states"
local topics = require "sediment.job.view.topics"
local versions = require "sediment.job.view.versions"

local work = {}

local POLL_MS = 250

-- ---- slices ----

local function take_rebuild_slice(job)
  local view = job.busy_view
  if rebuild.take_slice(view) == "more" then return end
  states.update(job)
  if not job.is_building then rebuild.finish(job) end
  if not view.phases then job.loading:poll() end
  schedule.commit(job.run)
end

-- A scan sees only the committed keys of its list. The list CHANGED also needs the view's new rows
-- to be committed, since it passes them to readers, which see only committed rows.
local function needs_commit_first(scan)
  local view = scan.view
  if scan.listed_at > view.job.run.storage.serial then return true end
  if scan.prefix ~= memo.CHANGED then return false end
  return view.out.writes:count() > 0 or next(view.group_causes) ~= nil
end

local function take_scan_slice(job, scan)
  local run = job.run
  if needs_commit_first(scan) then schedule.commit(run) end
  -- Each record can add keys to the list CHANGED, so its scan must not fall behind. Its slice
  -- therefore lasts until the program's call must return, instead of until the usual pause.
  if scan.prefix == memo.CHANGED then run.pause_at = run.return_at end
  schedule.note_change(run)
  scan.turn = job.turns
  changes.take_slice(scan)
  if not states.has_work(job) then schedule.commit(run) end
end

-- The rebuild and the scans take turns, since each of them can be long.
local function take_slice(job)
  budget.make_room(job)
  local scan = scans.next_in_turn(job)
  job.turns = job.turns + 1
  schedule.note_change(job.run)

  local can_rebuild = job.busy_view and not job.loading:holds_rebuild(job.busy_view)
  local is_turn_of_rebuild = not scan or job.turns % 2 == 1
  if can_rebuild and is_turn_of_rebuild then return take_rebuild_slice(job) end
  if scan then return take_scan_slice(job, scan) end
  job.is_waiting = true
end

-- ---- conclusions ----

-- Three conclusions hold only once the inputs' records have reached all views: that an edit has
-- failed, that the views have all rows of a mirror, and that a single run is done.
local function awaits_conclusion(job)
  if job.busy_view then return false end
  local may_have_failed_edit = job.is_building and not job.failure
  local is_single_run = not job.run.options.follow
  return may_have_failed_edit or job.loading.state == "catching up" or is_single_run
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

local function end_run_with_failure(job)
  commit.sync(job)
  job.run.has_lasting_failure = true
  errors.fail("script", "%s", job.failure)
end

-- The job reports a failed edit only here, because a visit may have failed on a row whose
-- correction was still unread. The first commit completes the lists of failures, and the second
-- saves the verdict.
local function conclude(job)
  local run = job.run
  schedule.commit(run)
  job.rounds = nil
  job.failure = not job.busy_view and failed_edit.describe(job) or nil
  -- A failed edit and the state of loading are saved in the job's record, so they need a commit
  -- even if no view was written.
  run.unsaved = job.failure ~= nil or job.loading.state ~= "done"
  job.loading:note_caught_up()
  schedule.commit(run)
  if job.failure and not run.host.outlives_failed_edit then end_run_with_failure(job) end
end

-- ---- polls ----

local function retry_failures(job)
  for _, view in ipairs(job.views) do changes.retry_failures(view) end
  if job.bytes > 0 then schedule.note_change(job.run) end
  job.has_retried_failures = true
end

local function poll(job)
  local run = job.run
  if not job.has_retried_failures then retry_failures(job) end
  job.poll_at = run.now() + POLL_MS
  job.loading:poll()
  local newly_ready_inputs = job.readiness:poll()
  if newly_ready_inputs > 0 then schedule.note_change(run) end
  -- `sediment run` starts background maintenance only once it has caught up with its inputs. Rows
  -- expire before that too, so the job removes them itself.
  local delays_maintenance = run.host.on_caught_up ~= nil
  if delays_maintenance then topics.sweep_expired(run.script, run.options) end
end

local function check_log_starts(job)
  local has_moved = topics.sum_of_log_starts(job.topics) ~= job.log_starts
  if has_moved then errors.fail("resync", versions.NEW_LOGS) end
end

--- Ends a step. Returns whether a single run must continue.
---@param job sediment.view.job
---@param step { has_read: boolean }
---@return boolean
function work.end_step(job, step)
  check_log_starts(job)
  if job.run.now() >= job.poll_at then poll(job) end

  job.is_waiting = false
  -- Slices can write more than the job reads between them, so they wait until it has caught up.
  if states.has_work(job) and not job.is_behind_views then take_slice(job) end
  job.is_behind_views = false

  if not step.has_read then commit.request_if_inconsistent(job) end
  commit.schedule_writes(job)

  if not awaits_conclusion(job) then
    job.rounds = nil
    return true
  end
  job.rounds = job.rounds or new_rounds(job)
  if job.rounds:advance() == "pending" then return true end
  conclude(job)
  return job.busy_view ~= nil
end

return work
