-- Decides whether an exactly-once job that has missed tombstones may rebuild its state. A replay
-- leaves the deleted keys out of the state, but cannot take them out of what `on_record` has
-- written. Failures are raised as error objects.
local history = require "sediment.job.checkpoint.history"
local inputs = require "sediment.job.input.partitions"
local job_commit = require "sediment.metadata.job_commit"

local deletions = {}

local UNRECORDED = "warning: an earlier release did not record whether on_record has written, " ..
  "and the replay shows no such write; if there was one, the output may still hold deleted keys"

---@class sediment.job.missed
---@field reason string
---@field is_silent boolean the commits prove that `on_record` has never written

-- Release 0.4.0 recorded only the topics that were written, and whether a hook has written.
local function has_written(commit, dead_letter)
  if commit.wrote or commit.silent then return commit.wrote end
  return not commit.flushed and commit.outputs ~= nil and commit.outputs ~= dead_letter
end

local function loss_of(run, found)
  for input, commit in pairs(found) do
    local first = commit.first or commit.start or 0
    local loss = inputs.loss(input, first, run.script.rebuild == false)
    if loss then return loss end
  end
end

--- For a run without a usable checkpoint. Returns nil if it has missed no tombstone, and raises if
--- it has and must stop.
---@param run sediment.job.once
---@param commits table<string, table<integer, { offset: integer, metadata: string? }>>
---@return sediment.job.missed?
function deletions.check(run, commits)
  local age_ms = (run.began - (run.previous and run.previous.caught_up or run.began)) * 1000
  local found, reason, last = {}, nil, nil
  for _, input in ipairs(run.backlog) do
    local committed = (commits[input.topic] or {})[input.partition]
    local commit = committed and job_commit.parse(committed.metadata)
    if commit and commit.state then -- Jobs of release 0.3.0 are always rebuilt.
      local position = { offset = committed.offset, floor = commit.floor or -1 }
      found[input], last = commit, commit
      reason = reason or inputs.missed(input, position, age_ms)
    end
  end
  if not (reason and last) then return nil end
  if last.erased then history.require_replay(last) end
  local loss = loss_of(run, found)
  if loss then history.reject_gap(reason .. ", and " .. loss, false) end
  -- Windows ignore tombstones, and a compacted log cannot rebuild their totals.
  if run.windows.list[1] then history.reject_gap(reason, false) end
  local obstacle = history.obstacle(last) or last.altered and "a hook has changed its state"
  if obstacle then history.reject_gap(reason .. ", and " .. obstacle, true) end
  if has_written(last, run.script.dead_letter) then history.reject_gap(reason, true) end
  return { reason = reason, is_silent = last.silent }
end

--- Raises if `on_record` has written during the replay.
---@param run sediment.job.once
---@param missed sediment.job.missed
function deletions.confirm(run, missed)
  if run.history.wrote then history.reject_gap(missed.reason, true) end
  if not missed.is_silent then run.notify(UNRECORDED) end
  run.history.silent = true
end

return deletions
