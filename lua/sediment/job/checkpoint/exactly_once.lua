-- What a checkpoint does in a job with `exactly_once`: it commits together with the output.
--
-- The group's offsets say how far the output goes. If the checkpoint is older, or was discarded,
-- the records before those offsets are replayed: they rebuild the state, and what the script writes
-- is dropped.
local JobRecord = require "sediment.job.commit.job_record"
local Replay = require "sediment.job.checkpoint.replay"
local errors = require "sediment.base.errors"
local history = require "sediment.job.output.history"
local job_commit = require "sediment.metadata.job_commit"
local job_script = require "sediment.job.script"
local missed_deletions = require "sediment.job.checkpoint.missed_deletions"
local own_commits = require "sediment.job.output.own_commits"
local partitions = require "sediment.job.input.partitions"
local proposal = require "sediment.job.checkpoint.proposal"
local replay_rules = require "sediment.job.checkpoint.replay_rules"

local is_empty = job_script.is_empty_state

local exactly_once = {}

local UNVERIFIED = "1" -- the token of a checkpoint that an unfinished replay has saved
local RECORD_WORDS = {
  "ticked", "done", "feedback", "tracked", "altered", "flushed", "resetting", "outputs", "own",
}

local UNCHECKED = "release 0.3.0 made the last commit, so the rebuilt state cannot be " ..
  "compared with it; check it if it depends on hooks, tables or compacted records"

-- ---- starting ----

-- The group's last run may have had its state in tables, and those words in its record.
local function add_job_record(run, commits)
  local record
  for _, input in ipairs(run.positions.inputs) do
    local committed = partitions.find(commits, input)
    local commit = committed and committed.job
    if commit and commit.serial then
      record = record or JobRecord.load(run, commits)
      for _, name in ipairs(RECORD_WORDS) do commit[name] = record.facts[name] end
    end
  end
end

local function has_same_schema(self, commit)
  if commit.script == self.identity then return true end
  return self.previous ~= nil and self.previous.schema == (self.run.script.schema or "")
end

-- A job that keeps everything in its tables has nothing to rebuild.
local function needs_no_state(self, input, commit, offset)
  if offset < input.start or offset > input.log_end then return false end
  if not commit.feedback then return false end -- It never read its output, so that is no state.
  if commit.ticked or commit.erased or commit.first then return false end

  local was_table_job = commit.serial ~= nil and not commit.resetting
  if was_table_job and is_empty(self.run.state) then return true end
  return has_same_schema(self, commit) and commit.state == self:fingerprint()
end

-- Brings the state up to a partition's commit.
local function catch_up(self, input, committed, saved)
  local run, commit, offset = self.run, committed.job, committed.offset
  if not needs_no_state(self, input, commit, offset) then
    run.replay = run.replay or Replay.new(self)
    return run.replay:add(input, commit, offset, saved)
  end
  local at = run.positions:at(input.topic, input.partition)
  at.offset, at.first, self.is_outdated = offset, commit.start, true
  run.source:seek_partition(input.topic, input.partition, offset)
end

---@param self sediment.checkpoint
---@param input sediment.job.partition
---@param committed sediment.job.committed
---@param saved? table
---@param is_outdated boolean the state is not the one that the commits belong to
local function resume_partition(self, input, committed, saved, is_outdated)
  local run, output, commit, offset = self.run, self.run.output, committed.job, committed.offset
  if job_commit.is_moved(committed.metadata) and not saved and offset > input.start then
    replay_rules.stop "its state must be rebuilt, but `groups --seek` has replaced its offsets"
  end
  if not commit then return end
  local own_offset = run.positions:committed(input.topic, input.partition)
  local is_behind = own_offset < offset and offset <= input.log_end
  if is_behind or is_outdated then catch_up(self, input, committed, saved) end
  history.merge(output.history, commit)
  if is_outdated then
    for name, mark in pairs(job_commit.map_of(commit.own)) do
      output.state_topics.marks[name] = mark
    end
  end
  if saved and not commit.state then self.is_outdated = true end -- 0.3.0 has left no fingerprint.
  if commit.done then output.is_done = true end
  output.lacks_commits = false
  local renewal = { offset = offset, metadata = committed.metadata }
  partitions.set(self.commits, input.topic, input.partition, renewal)
end

local function resume_partitions(self, commits, saved)
  local run = self.run
  local is_current = saved and (run.options.keep_state or proposal.has_token(commits, saved.token))
  for _, input in ipairs(run.positions.inputs) do
    local committed = partitions.find(commits, input)
    if committed then resume_partition(self, input, committed, saved, not is_current) end
  end
end

-- A replay that may prove inexact must not have replaced a checkpoint by then.
local function may_save_replay(self, replay)
  if self.run.output.history.unproven or replay.doubt or replay.missed then return false end
  if not self.previous or self.previous.token == UNVERIFIED then return true end
  return not replay:is_comparable()
end

local function begin_replay(self, missed)
  local replay, output = self.run.replay, self.run.output
  output.outbox.is_muted, replay.missed = true, missed
  output.history.unproven = not output.history.tracked or nil
  if missed then output.is_done = false end
  self.saves_replay = may_save_replay(self, replay)
end

--- Compares the restored or empty state with the group's commits.
---@param self sediment.checkpoint
---@param start sediment.job.start
---@return boolean must_save
function exactly_once.resume(self, start)
  local run, output, saved = self.run, self.run.output, start.saved
  local commits, missed = run.group:commits(), nil
  local starts_again = start.from ~= nil or run:is_starting_again()
  local earlier = self.previous and self.previous.history
  output:restore(start, earlier and earlier.outputs)
  output.lacks_commits, self.commits = not next(commits) or not (saved or starts_again), {}
  if not starts_again then
    add_job_record(run, commits)
    if not (saved or run.options.keep_state) then missed = missed_deletions.check(self, commits) end
    resume_partitions(self, commits, saved)
  end
  own_commits.await_all(output.outbox, output.history.outputs)
  output:resume(saved ~= nil or next(self.commits) ~= nil)
  if run.replay then begin_replay(self, missed) end
  return self.is_outdated or output.lacks_commits or run.options.keep_state or run.replay ~= nil
end

--- Raises if the rebuilt state is wrong. Returns whether to commit it at once.
---@param self sediment.checkpoint
---@return boolean
function exactly_once.end_replay(self)
  local run, output, replay = self.run, self.run.output, assert(self.run.replay)
  replay_rules.check_reads(output.history, run.script.dead_letter)
  if replay.missed then missed_deletions.confirm(run, replay.missed) end
  local objection = replay:objection(is_empty(run.state))
  if objection and not (run.options.keep_state or run.options.force and replay.doubt) then
    if self.saves_replay then errors.must(self.file:remove()) end
    replay_rules.reject_state(objection)
  end
  if objection then run.notify(objection .. "; keeping the rebuilt state", "warning") end
  if not (replay.commit.state or is_empty(run.state)) then run.notify(UNCHECKED, "warning") end
  run.replay, output.outbox.is_muted = nil, false
  return not output.history.unproven
end

-- ---- committing ----

-- What maintenance, erase and the next run need to know.
local function metadata_of(run, marks)
  local past, has_on_reset = run.output.history, run.script.on_reset ~= nil
  return {
    history = past, own = marks, token = UNVERIFIED,
    restartable = has_on_reset or replay_rules.is_replayable(past),
    needs_replay = not (has_on_reset or is_empty(run.state)),
  }
end

local function commits_of(self, token, marks)
  local run, commits = self.run, {}
  local past, commit = run.output.history, run.output:describe(marks)
  commit.token, commit.script, commit.state = token, self.identity, self:fingerprint()
  commit.wrote, commit.silent = past.wrote, past.silent and not past.wrote
  local has_state = not is_empty(run.state)
  for _, topic in ipairs(run.script.reads) do
    for p, at in pairs(run.positions.by_topic[topic]) do
      if has_state then commit.first = at.first or 0 else commit.start = at.first end
      commit.floor, commit.late = partitions.floor_to_save(at)
      local metadata = job_commit.format(commit)
      partitions.set(commits, topic, p, { offset = at.offset, metadata = metadata })
    end
  end
  return commits
end

--- The method `commit` of sediment.job.storage.
---@param self sediment.checkpoint
---@param marks sediment.job.marks
function exactly_once.commit(self, marks)
  local run = self.run
  proposal.commit(self, metadata_of(run, marks), function(token)
    local commits = commits_of(self, token, marks)
    run.output:transact(function(tx) run.group:commit_in(tx, commits) end)
    run.output:after_commit()
    self.commits = commits
  end)
end

--- A replay commits nothing.
---@param self sediment.checkpoint
---@param marks sediment.job.marks
function exactly_once.save_replay(self, marks)
  if self.saves_replay then self:write(metadata_of(self.run, marks)) end
end

--- It uses a transaction, so that an instance that has been replaced cannot move the offsets back.
---@param self sediment.checkpoint
function exactly_once.renew(self)
  local run = self.run
  if not next(self.commits) then return end
  run.output:run_transaction(function(tx) run.group:commit_in(tx, self.commits) end)
end

return exactly_once
