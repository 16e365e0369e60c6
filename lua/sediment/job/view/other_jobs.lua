-- Waits for the other jobs whose views this job reads. A function can fail only because such a view
-- lags behind a shared input, so a suspect is not confirmed until those jobs have caught up.
local Rounds = require "sediment.job.view.rounds"
local core = require "sediment.core"
local ends = require "sediment.job.input.ends"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"
local raw = require "sediment.topic.raw"
local versions = require "sediment.job.view.versions"
local view_errors = require "sediment.table.view_errors"

local other_jobs = {}

-- A job that makes no progress, as on a full disk, must not hide a failure for ever.
local WAIT_MS = 10000

---@class sediment.view.other_jobs
---@field rounds sediment.view.rounds[] one for each job that has yet to catch up
---@field now fun(): integer
---@field deadline integer

local function group_if_running(job, input)
  local store = job.run.options.store
  -- Without an event loop, another job of this process cannot work while this one does.
  local is_own = (core.life(store).declared_views or {})[input.name] and not job.has_event_loop
  local memo = input.is_view and not is_own and view_errors.open_memo(store, input.name)
  local version = memo and versions.read(memo)
  if not version then return nil end
  local group = errors.unless("not_found", store.group, store, version.consumer_group)
  return group and group.members > 0 and version.consumer_group or nil
end

local function running_groups(job)
  local names = {}
  for name, input in pairs(job.inputs) do
    local group = not job.by_name[name] and group_if_running(job, input)
    if group then names[group] = true end
  end
  return names
end

--- Whether a running job keeps a view that this job reads.
---@param job sediment.view.job
---@return boolean
function other_jobs.exist(job) return next(running_groups(job)) ~= nil end

local function new_rounds(store, name)
  local function commits() return (store:group(name) or {}).offsets or {} end
  local topics, count = {}, 0
  for topic in pairs(commits()) do topics[topic], count = raw.topic(store, topic), count + 1 end
  return Rounds.new(count, { -- No chain of views is longer than the list of their topics.
    ends = function() return errors.unless("unknown_topic", ends.of, topics) end,
    has_reached = function(goal) return ends.reached(goal, ends.with_commits(store, name, {})) end,
    commit = function() end,
    status = function() return job_commit.view_status(commits()) end,
    ends_at_consistent_commit = true,
  })
end

--- Begins a wait for the records that those jobs have not read yet.
---@param job sediment.view.job
---@return sediment.view.other_jobs
function other_jobs.await(job)
  local run, rounds = job.run, {}
  for name in pairs(running_groups(job)) do
    table.insert(rounds, new_rounds(run.options.store, name))
  end
  return { rounds = rounds, now = run.now, deadline = run.now() + WAIT_MS }
end

---@param wait sediment.view.other_jobs
---@return boolean
function other_jobs.have_caught_up(wait)
  for i = #wait.rounds, 1, -1 do
    if wait.rounds[i]:advance() == "done" then table.remove(wait.rounds, i) end
  end
  return not wait.rounds[1] or wait.now() >= wait.deadline
end

return other_jobs
