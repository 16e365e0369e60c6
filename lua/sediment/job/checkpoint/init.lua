-- Saves a job with `checkpoint = true`: one file has its state together with its positions.
--
-- Without `exactly_once`, the group's commits only mirror the checkpoint, for monitoring. With it,
-- exactly_once.lua commits the file together with the output.
local Budget = require "sediment.job.checkpoint.budget"
local Fields = require "sediment.job.checkpoint.fields"
local anchors = require "sediment.job.checkpoint.anchors"
local checkpoint_file = require "sediment.job.checkpoint.file"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local exactly_once = require "sediment.job.checkpoint.exactly_once"
local job_script = require "sediment.job.script"
local other_writers = require "sediment.job.commit.other_writers"
local partitions = require "sediment.job.input.partitions"
local position = require "sediment.topic.position"
local proposal = require "sediment.job.checkpoint.proposal"
local replay_rules = require "sediment.job.checkpoint.replay_rules"
local resume = require "sediment.job.checkpoint.resume"
local saved_marks = require "sediment.format.saved_marks"

local must = errors.must

local NEVER = 2 ^ 53 - 1 -- A purge floor that no log reaches: maintenance leaves the file alone.
local PROBE_PAUSE = 20 -- Comparing the state around ticks takes at most 1/20 of the time.
local OLDER = "the checkpoint is older than the group's commits, which it replaces; " ..
  "%s-%d: offsets %.0f to %.0f are read again, so their output may be repeated"
local SLOW_MS = 1000
local SLOW = "saving the checkpoint took %.1f s, which delays each commit; to save only what " ..
  "changes, keep the state in tables, with exactly_once = true and checkpoint = false"

---@class sediment.checkpoint: sediment.job.storage
---@field run sediment.job.run
---@field budget sediment.checkpoint.budget
---@field previous? table the metadata of the checkpoint that the run found, even if it discarded it
---@field roots table[] the state, and the tables that `init` put into it
---@field paths sediment.checkpoint.path[] where it put them
---@field fields sediment.checkpoint.fields
---@field digest? string of the saved state
---@field edited boolean the script differs from the one that saved the checkpoint
---@field is_mirrored? boolean the last commit has copied all positions to the group
---@field is_slow? boolean the job has reported that saving takes long
---@field identity string this and the rest with `exactly_once`: a digest of the script's settings
---@field commits sediment.job.commits the group's, for the input partitions
---@field is_outdated? boolean when the run began, the file lacked something that those say
---@field saves_replay? boolean the replay saves its progress
---@field probe_at? integer when to check next whether a tick changes the state
local Checkpoint = { resumes_from = "checkpoint" }
Checkpoint.__index = Checkpoint

Checkpoint.commit, Checkpoint.save_replay = exactly_once.commit, exactly_once.save_replay
Checkpoint.end_replay = exactly_once.end_replay
Checkpoint.reject_feedback = replay_rules.reject_feedback

---@param run sediment.job.run
---@return sediment.checkpoint
function Checkpoint.new(run) return setmetatable({ run = run }, Checkpoint) end

function Checkpoint:lock()
  local run, locks = self.run, self.run.options.locks
  if not locks.file then
    local name, state_directory = checkpoint_file.locate(run)
    locks.state_directory = state_directory
    locks.file = must(core.checkpoint_open(state_directory or run.options.store, name))
  end
  self.file = locks.file
  if run.output then self.identity = must(self.file:fingerprint { resume.settings(run.script) }) end
end

-- Encoding extends the list that it is given.
local function roots_of(self) return table.move(self.roots, 1, #self.roots, 1, {}) end

local function state_digest(self) return self.file:digest(roots_of(self)) end

--- Unlike the digest, it is the same for a state that a replay has rebuilt.
---@return string
function Checkpoint:fingerprint() return must(self.file:fingerprint(self.run.state)) end

-- ---- starting ----

function Checkpoint.new_state() return {} end

local function restore_state(self, saved)
  local state, script = self.run.state, self.run.script
  local function decode()
    local tables = anchors.emptied(state, saved.anchors)
    self.file:decode(tables)
    saved_marks.restore(saved.digits, tables)
  end
  self.roots, self.paths = anchors.find(state)
  self.fields = Fields.new(script.source, saved)
  if not script.key then return self.fields:restore(state, saved and decode) end
  if saved then decode() end
  if next(state) == nil then self.fields = Fields.new(script.source) end
end

--- Also replaces the contents of the state, if there is a usable checkpoint.
function Checkpoint:load()
  local run = self.run
  if run.group then proposal.settle(self) end
  local saved, reason = resume.load(self)
  restore_state(self, saved)
  self.budget = Budget.new(run.now())
  self.edited = saved ~= nil and saved.digest ~= nil and saved.digest ~= run.script.digest
  local action = reason and (saved and "continue" or "start again") or "resume"
  -- Maintenance and erase must know at once whether they may remove the file.
  local must_save = saved ~= nil and saved.rebuild ~= run.script.rebuild
  return { action = action, reason = reason, saved = saved, from = run.from, must_save = must_save }
end

-- Whether to save the checkpoint under this script's name even if no record is read.
local function must_claim(self, saved)
  if not saved or not saved.file then return true end
  if saved.file == self.run.script.file then return self.edited end
  return not self.edited -- The same text was moved. Another text is another job.
end

-- A run saves its checkpoint before it commits, unless it has passed only a gap in the offsets.
local function warn_if_older(run)
  local commits = run.group:commits()
  for _, input in ipairs(run.positions.inputs) do
    local commit = partitions.find(commits, input)
    local offset = run.positions:committed(input.topic, input.partition)
    local is_ahead = commit and commit.offset > offset and commit.offset <= input.log_end
    if is_ahead and errors.catch(input.has_record, offset, commit.offset, run.script.isolation) then
      local warning = OLDER:format(input.topic, input.partition, offset, commit.offset - 1)
      return run.notify(warning, "warning")
    end
  end
end

function Checkpoint:resume(start)
  local run, saved = self.run, start.saved
  if run.output then return exactly_once.resume(self, start) or must_claim(self, saved) end
  if saved and run.group then warn_if_older(run) end
  return must_claim(self, saved)
end

--- `exactly_once` implies a checkpoint, so such a script may have no state.
---@param saved? sediment.job.saved
---@return boolean
function Checkpoint:has_state(saved)
  local run = self.run
  if not run.output or run.windows or not job_script.is_empty_state(run.state) then return true end
  return next(saved and saved.own or run.output.state_topics.marks) ~= nil
end

--- A job that has commits may have shared the table before format 6.
---@param target sediment.job.target
function Checkpoint:check_first_write(target)
  if self.run.output.lacks_commits then other_writers.check(self.run, target) end
end

--- Returns the function to call for each record.
---@param script table
---@return function
function Checkpoint:record_handler(script)
  local run = self.run
  local on_record, upgrade = job_script.per_key(script, run.state, run.script_store, self.fields)
  local failure = upgrade and self.edited and run.script:try(upgrade)
  if failure then errors.fail("script", failure .. "\n  in init") end
  return on_record
end

-- ---- hooks ----

-- A replay does not repeat a tick, so the history notes if one changes the state.
local function fingerprint_before_tick(self)
  local run = self.run
  if not run.output then return nil end
  local began = run.now()
  if run.output.history.altered or began < (self.probe_at or 0) then return nil end
  local fingerprint = self:fingerprint()
  self.probe_at = began + 2 * PROBE_PAUSE * (run.now() - began)
  return fingerprint
end

local function note_alteration(self, before)
  if before and before ~= self:fingerprint() then self.run.output.history.altered = true end
end

---@param hook function calls `on_tick`
function Checkpoint:tick(hook)
  local before = fingerprint_before_tick(self)
  if not (self.digest or self.run.is_touched) then self.digest = state_digest(self) end
  hook()
  note_alteration(self, before)
end

---@param hook fun(): boolean calls `on_done` of an exactly-once job; whether it has written
function Checkpoint:finish(hook)
  local before = self.run.script.on_done and self:fingerprint()
  if hook() then note_alteration(self, before) end
end

-- ---- saving ----

function Checkpoint:may_commit() return self.budget:available(self.run.now()) >= 0 end

---@return boolean
function Checkpoint:has_changed() return not self.digest or self.digest ~= state_digest(self) end

local function metadata_of(self, extra)
  local run, fields = self.run, self.fields
  local script, positions = run.script, run.positions
  local saved = resume.settings(script) --[[@as table]]
  saved.positions = checkpoint_file.encode_positions(positions.by_topic)
  saved.caught_up, saved.incomplete_log = positions.caught_up, positions.incomplete_log
  saved.was_caught_up = positions:has_been_caught_up()
  saved.group, saved.file, saved.digest = run.options.group, script.file, script.digest
  saved.rebuild, saved.anchors = script.rebuild, self.paths
  saved.resetting = run:is_starting_again() or nil
  saved.fields, saved.key_fields = fields.common, fields.by_key
  if saved.fields == nil then saved.fields = {} end
  saved.digits = saved_marks.collect(function()
    local tables = roots_of(self)
    self.file:digest(tables) -- This appends the others.
    return tables
  end)
  for name, value in pairs(extra) do saved[name] = value end
  return saved
end

-- Whether the job could not start again without the file, or would have to stop.
local function is_indispensable(script, saved)
  if script.rebuild == false or saved.incomplete_log or saved.restartable == false then
    return true
  end
  return saved.history ~= nil and saved.history.wrote and not script.on_reset
end

-- For each input in a local store, the purge floor at which maintenance removes the file.
local function header_of(run, saved)
  local header, keeps_all = {}, is_indispensable(run.script, saved)
  if not run.source.is_local then return header end
  for topic, by_partition in pairs(run.positions.by_topic) do
    local id, is_kept = saved.positions[topic][0].id, keeps_all or run.positions.retired[topic]
    for p, at in pairs(by_partition) do
      header[#header + 1] = { id, p, is_kept and NEVER or position.first_unchecked(at) }
    end
  end
  return header
end

---@param extra table more metadata
function Checkpoint:write(extra)
  local run, saved = self.run, metadata_of(self, extra)
  local began = run.now()
  local digest, message, code = self.file:save(header_of(run, saved), { saved }, roots_of(self))
  if not digest then errors.fail(code, "cannot save the checkpoint: " .. message) end
  self.digest = digest
  run.positions:note_saved()
  local took_ms = run.now() - began
  if took_ms <= SLOW_MS or self.is_slow then return end
  self.is_slow = true
  run.notify(SLOW:format(took_ms / 1000))
end

local function mirror(run, offsets)
  if not (run.group and next(offsets)) then return end
  local _, message, code = errors.catch(run.group.commit, run.group, offsets)
  if not message then return end
  errors.fail(code, "the checkpoint is saved, but the commit failed: " .. message)
end

--- The commit of a job without `exactly_once`, after `write`.
---@param offsets sediment.job.offsets they are already in the positions
---@param has_changed boolean
---@param has_all boolean `offsets` has every partition
function Checkpoint:commit_offsets(offsets, has_changed, has_all)
  if has_changed or not self.is_mirrored then mirror(self.run, offsets) end
  self.is_mirrored = has_all
end

function Checkpoint:renew()
  local run, offsets = self.run, {}
  if run.output then return exactly_once.renew(self) end
  if not run.positions.saved_caught_up then return end
  for _, topic in ipairs(run.script.reads) do
    for p, at in pairs(run.positions.by_topic[topic]) do
      partitions.set(offsets, topic, p, at.offset)
    end
  end
  run.group:commit(offsets)
end

return Checkpoint
