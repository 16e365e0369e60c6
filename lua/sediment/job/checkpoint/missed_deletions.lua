-- Decides whether an exactly-once job that has missed tombstones may rebuild its state. A replay
-- leaves the deleted keys out of the state, but cannot take them out of what `on_record` has
-- written.
local partitions = require "sediment.job.input.partitions"
local replay_rules = require "sediment.job.checkpoint.replay_rules"
local stop = require "sediment.job.commit.stop"

local missed_deletions = {}

local SKIP = "--keep-state     continues, and leaves the output without those deletions"
local UNRECORDED = "an earlier release did not record whether on_record has written, " ..
  "and the replay shows no such write; if there was one, the output may still hold deleted keys"

---@class sediment.job.missed
---@field reason string
---@field is_silent? boolean the commits prove that `on_record` has never written

-- Release 0.4.0 recorded only the topics that were written, and whether a hook has written.
local function has_written(commit, dead_letter)
  if commit.wrote or commit.silent then return commit.wrote end
  if commit.flushed or not commit.outputs then return false end
  return commit.outputs ~= dead_letter
end

local function loss_of(run, commit_of)
  for input, commit in pairs(commit_of) do
    local first = commit.first or commit.start or 0
    local loss = partitions.loss(input, first, run.script.rebuild == false)
    if loss then return loss end
  end
end

-- Raises unless a replay gives the right state and output.
local function check_replay(run, reason, commit_of, last)
  if last.erased then replay_rules.check_commit(last) end
  local loss = loss_of(run, commit_of)
  if loss then stop.with_remedy(reason .. ", and " .. loss, SKIP) end
  -- Windows ignore tombstones, and a compacted log cannot rebuild their totals.
  if run.windows then stop.with_remedy(reason, SKIP) end
  local obstacle = replay_rules.obstacle(last)
  if not obstacle and last.altered then obstacle = "a hook has changed its state" end
  if obstacle then stop.with_remedy(reason .. ", and " .. obstacle, SKIP, true) end
  if has_written(last, run.script.dead_letter) then stop.with_remedy(reason, SKIP, true) end
end

--- For a run without a usable checkpoint. Returns nil if it has missed no tombstone, and raises if
--- it has and must stop.
---@param checkpoint sediment.checkpoint
---@param commits sediment.job.commits
---@return sediment.job.missed?
function missed_deletions.check(checkpoint, commits)
  local run, previous = checkpoint.run, checkpoint.previous
  local age_ms = previous and (run.positions.began - previous.caught_up) * 1000 or 0
  local commit_of, reason, last = {}, nil, nil
  for _, input in ipairs(run.positions.inputs) do
    local committed = partitions.find(commits, input)
    local commit = committed and committed.job
    if commit and commit.state then -- Jobs of release 0.3.0 are always rebuilt.
      local at = { offset = committed.offset, floor = commit.floor, late_purges = commit.late }
      at.first = commit.first or commit.start
      commit_of[input], last = commit, commit
      local obstacle, verdict = partitions.obstacle(input, at, age_ms)
      if verdict == "missed" then reason = reason or obstacle end
    end
  end
  if not (reason and last) then return nil end
  check_replay(run, reason, commit_of, last)
  return { reason = reason, is_silent = last.silent }
end

--- Raises if `on_record` has written during the replay.
---@param run sediment.job.run
---@param missed sediment.job.missed
function missed_deletions.confirm(run, missed)
  local past = run.output.history
  if past.wrote then stop.with_remedy(missed.reason, SKIP, true) end
  if not missed.is_silent then run.notify(UNRECORDED, "warning") end
  past.silent = true
end

return missed_deletions
