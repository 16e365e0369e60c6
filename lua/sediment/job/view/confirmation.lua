-- Computes the suspects (suspects.lua) once more, when a lag can no longer be why they fail. That
-- is so in a consistent commit, which usually comes first. Otherwise it is so once the records that
-- were unread when a suspect arose have passed through all views.
local Rounds = require "sediment.job.view.rounds"
local budget = require "sediment.job.view.budget"
local ends = require "sediment.job.input.ends"
local other_jobs = require "sediment.job.view.other_jobs"
local rows = require "sediment.job.view.rows"
local scans = require "sediment.job.view.scans"
local schedule = require "sediment.job.commit.schedule"
local states = require "sediment.job.view.states"
local suspects = require "sediment.job.view.suspects"

local confirmation = {}

--- A wait for the suspects from before a commit.
---@class sediment.view.confirmation
---@field serial integer of that commit
---@field other_jobs sediment.view.other_jobs they come first
---@field rounds sediment.view.rounds
---@field views sediment.view[] those that could be computed when it began

-- Returns false if `may_continue` has ended it early.
local function compute_suspects(view, before_serial, may_continue)
  for name, serial in pairs(view.suspects) do
    if serial < before_serial then
      if not may_continue(view.job) then return false end
      view.are_failures_confirmed = true
      rows.compute_again(view, name, suspects.cause(view, name))
      view.are_failures_confirmed = false
    end
  end
  view.suspects_since = view.suspects_since and math.max(view.suspects_since, before_serial)
  return true
end

--- For a view that has all changes up to a cut. Returns false if the commit runs out of room, or
--- if a cut proves nothing, because it does not cover the views of other jobs.
---@param view sediment.view
---@return boolean
function confirmation.confirm_at_cut(view)
  if view.suspects_since and other_jobs.exist(view.job) then return false end
  return compute_suspects(view, math.huge, budget.ask_to_continue)
end

local function can_be_computed(view)
  if view.is_blank or view.state.ignores_changes then return false end
  return not states.has_busy_upstream(view)
end

local function begin(job)
  local run, views = job.run, {}
  for _, view in ipairs(job.views) do
    if view.suspects_since and can_be_computed(view) then table.insert(views, view) end
  end
  if not views[1] then return nil end
  run.unsaved = true -- A commit must separate these suspects from later ones.
  schedule.commit(run)
  if not suspects.oldest_serial(job) then return nil end -- That commit was consistent.
  local rounds = Rounds.new(job.plan.depth, {
    ends = function() return ends.of(run.source.topics) end,
    has_reached = function(goal) return ends.reached(goal, run.source:positions()) end,
    commit = function() schedule.commit(run) end,
    status = function()
      return { serial = job.status.serial, pending = scans.oldest_serial(job, true) }
    end,
  })
  return {
    serial = run.storage.serial + 1, other_jobs = other_jobs.await(job), rounds = rounds,
    views = views,
  }
end

local function has_time(job) return not budget.must_pause(job) end

--- Call it at the end of each step.
---@param job sediment.view.job
function confirmation.advance(job)
  job.confirmation = job.confirmation or begin(job)
  local wait = job.confirmation
  if not wait then return end
  if not other_jobs.have_caught_up(wait.other_jobs) then
    job.is_waiting = job.is_waiting or not states.has_work(job)
    return
  end
  if wait.rounds:advance() == "pending" then return end
  budget.make_room(job)
  schedule.note_change(job.run)
  for _, view in ipairs(wait.views) do
    if can_be_computed(view) and not compute_suspects(view, wait.serial, has_time) then return end
  end
  job.confirmation = nil
  schedule.commit(job.run)
end

return confirmation
