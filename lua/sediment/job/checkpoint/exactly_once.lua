-- The committer for `exactly_once = true`: commits a job's output with its positions and its state.
--
-- The group's offsets say how far the output goes. If the checkpoint is older, or was discarded,
-- the records before those offsets are replayed: they rebuild the state, and what the script writes
-- is dropped. Failures are raised as error objects.
local Checkpoint = require "sediment.job.checkpoint"
local coalescing = require "sediment.job.output.coalescing"
local conditions = require "sediment.job.output.conditions"
local deletions = require "sediment.job.checkpoint.missed_deletions"
local disk = require "sediment.job.disk"
local errors = require "sediment.base.errors"
local history = require "sediment.job.checkpoint.history"
local job_commit = require "sediment.metadata.job_commit"
local lapses = require "sediment.job.output.unchecked_errors"
local new_store = require "sediment.job.output.store"
local Outbox = require "sediment.job.output.outbox"
local output_warnings = require "sediment.job.output.warnings"
local OwnTopics = require "sediment.job.commit.state_topics"
local proposal = require "sediment.job.checkpoint.proposal"
local Replay = require "sediment.job.checkpoint.replay"
local resume = require "sediment.job.checkpoint.resume"
local Windows = require "sediment.job.window.set"

local must = errors.must

-- Each commit saves the whole state, so a run first tries to fill its transactions.
local FULL = 12 * 1024 * 1024

local UNVERIFIED = "1" -- the token of a checkpoint that an unfinished replay has saved
local PROBE_PAUSE = 20 -- Comparing the state around ticks takes at most 1/20 of the time.
local TABLE_FAILURES = { script = true, unknown_topic = true, conflict = true, stale = true }

local UNCHECKED = "warning: release 0.3.0 made the last commit, so the rebuilt state cannot be " ..
  "compared with it; check it if it depends on hooks, tables or compacted records"
local REPLAY = "the state is older than the committed output; " ..
  "rebuilding it without writing that output again"

---@class sediment.job.once: sediment.checkpoint
---@field outbox sediment.job.outbox
---@field history sediment.job.history
---@field own sediment.job.own_topics
---@field cluster? table commits the offsets on a cluster
---@field unfenced? table[] until `fence`: the tables that an earlier instance may still write
---@field commits table<string, table<integer, table>> the group's, for the input partitions
---@field lacks_commits boolean the run began without knowing how far the output goes
---@field repeats_output boolean --from has started it again, and nothing clears its output
---@field warn fun()
---@field identity string the fingerprint of the script's schema and other settings
---@field saves_replay? boolean the replay saves its progress
---@field probe_at? integer when to check next whether a tick changes the state
---@field is_done boolean the output of `on_done` is committed, and nothing has happened since
---@field length integer the outbox's length before the current record
---@field bytes integer and its size
---@field full integer the size at which the outbox is committed
---@field is_tight? boolean `full` was lowered for a call with a large output
---@field least_full integer
---@field windows sediment.window.set
---@field index integer of the current record in the source's buffer
---@field retry_at? integer the size before a call whose output did not fit after it
---@field stopped boolean the current record was not begun, because a commit must come first
local Once = setmetatable({ holds_output = true }, Checkpoint)
Once.__index = Once

local function set(map, topic, p, value)
  map[topic] = map[topic] or {}
  map[topic][p] = value
end

function Once:open()
  local outbox = Outbox.new(self.options.store)
  self.outbox, self.own, self.warn = outbox, OwnTopics.new(outbox), output_warnings.new(self)
  self.windows, outbox.pace = Windows.new(self), self.host.pace
  self.script_store = new_store(outbox, self.own, self.windows)
  self.length, self.bytes, self.stopped, self.full, self.least_full = 0, 0, false, FULL, Outbox.FULL
  function outbox.on_overflow() self.retry_at = self.bytes > 0 and self.bytes or nil end
  Checkpoint.open(self)
  self.identity = self.file and must(self.file:fingerprint { resume.settings(self.script) })
  if self.location.kind ~= "cluster" then return end
  self.cluster = require "sediment.kafka.cluster_group"(self.options.store, self.options.group)
  self.unfenced = {}
  function outbox.on_table(state)
    if self.unfenced then table.insert(self.unfenced, state) end
  end
end

--- On a cluster, stops an earlier instance and ends its transaction. Locally the lock does that.
function Once:fence()
  local tables = self.unfenced
  if not tables then return end
  must(self.options.store:transaction(function() end))
  self.unfenced = nil
  for _, state in ipairs(tables) do
    if not (state.closed or state.time) then must(state.read_on(state)) end
  end
end

--- It fences only now, so that a script whose `init` fails leaves the running instance alone.
function Once:begin(state)
  self:fence()
  disk.limit_commit(self)
  return Checkpoint.begin(self, state)
end

function Once:close()
  self.outbox:close()
  if self.cluster then self.cluster.close() end
  Checkpoint.close(self)
end

-- A job that has lost one of its own topics starts again if it has `on_reset`, and otherwise stops.
local function check_topics(self, past)
  local marks, reason = self.own:check(past)
  if reason and not self.script.on_reset then history.reject_topic(reason) end
  if reason then errors.fail("resync", reason) end
  return marks
end

local function resume_topics(self)
  if not self.options.keep_state then return check_topics(self) end
  local marks, reason = self.own:check(nil, true)
  if not reason then return end
  self.own.marks, self.unsaved = marks, true
  self.notify("warning: " .. reason .. "; keeping the state")
end

-- ---- replays ----

---@return string
function Once:fingerprint() return must(self.file:fingerprint(self.roots[1])) end

local function is_empty(state)
  for _, value in next, state do
    if type(value) ~= "table" or next(value) ~= nil then return false end
  end
  return true
end

Once.is_empty = is_empty

local function collect(self)
  history.collect(self.history, self.outbox.targets, self.replay ~= nil)
end

local function forget_reads(self)
  for _, target in pairs(self.outbox.targets) do target.is_read = false end
end

-- A job that keeps everything in its tables has nothing to rebuild.
local function needs_no_state(self, input, commit, offset)
  local has_same_schema = commit.script == self.identity
    or self.previous and self.previous.schema == (self.script.schema or "")
  return commit.feedback and not (commit.ticked or commit.erased or commit.first)
    and input.start <= offset and offset <= input.log_end
    and (has_same_schema and commit.state == self:fingerprint()
      or commit.serial and not commit.resetting and is_empty(self.roots[1]))
end

---@param self sediment.job.once
---@param input sediment.checkpoint.input
---@param committed { offset: integer, metadata: string? }
---@param saved? table
---@param is_outdated boolean the state is not the one that the commits belong to
local function resume_partition(self, input, committed, saved, is_outdated)
  local commit, offset = job_commit.parse(committed.metadata), committed.offset
  if committed.metadata == job_commit.MOVED and not saved and offset > input.start then
    history.stop "its state must be rebuilt, but `groups --seek` has replaced its offsets"
  end
  if not commit then return end
  local is_behind = self:committed(input.topic, input.partition) < offset
    and offset <= input.log_end
  if (is_behind or is_outdated) and needs_no_state(self, input, commit, offset) then
    local position = self:position(input.topic, input.partition)
    position.offset, position.first, self.unsaved = offset, commit.start, true
    must(self.source:seek_partition(input.topic, input.partition, offset))
  elseif is_behind or is_outdated then
    self.replay = self.replay or Replay.new(self)
    self.replay:add(input, commit, offset, saved)
  end
  history.merge(self.history, commit)
  if is_outdated then self.own:merge(commit.own) end
  self.unsaved = self.unsaved or saved and not commit.state -- 0.3.0 has left no fingerprint.
  self.is_done, self.lacks_commits = self.is_done or commit.done or false, false
  set(self.commits, input.topic, input.partition, committed)
end

--- The first part of `resume`.
---@param saved? table
function Once:forget_commits(saved)
  local starts_again = self.from ~= nil or self.resetting
  self.history = saved and saved.history or history.new(not saved)
  self.history.outputs = (self.previous and self.previous.history or self.history).outputs
  self.replay, self.is_done, self.commits = nil, false, {}
  self.own.marks = not starts_again and saved and saved.own or {}
  for topic, partitions in pairs(self.from ~= nil and must(self.source:positions()) or {}) do
    for p, offset in pairs(partitions) do self:position(topic, p).first = offset end
  end
  self.repeats_output = self.from ~= nil and not self.script.on_reset
end

--- The last part. `init` runs in every run, but its output belongs to the first.
---@param has_run any
function Once:resume_output(has_run)
  if has_run then self.outbox:discard() end
  resume_topics(self)
  self.windows:begin()
end

--- Compares the restored or empty state with the group's commits.
---@param saved? table
function Once:resume(saved)
  local commits, starts_again = self.location.commits(), self.from ~= nil or self.resetting
  self:forget_commits(saved)
  self.lacks_commits = not next(commits) or not (saved or starts_again)
  local is_outdated = not (saved and (self.options.keep_state
    or job_commit.has_token(commits, saved.token)))
  local missed = not (saved or starts_again or self.options.keep_state)
    and deletions.check(self, commits) or nil
  for _, input in ipairs(starts_again and {} or self.backlog) do
    local committed = (commits[input.topic] or {})[input.partition]
    if committed then resume_partition(self, input, committed, saved, is_outdated) end
  end
  self.unsaved = self.unsaved or self.lacks_commits
  self:resume_output(saved or next(self.commits))
  local replay = self.replay
  if not replay then return end
  self.outbox.is_muted, self.history.unproven = true, not self.history.tracked or nil
  replay.missed, self.is_done = missed, self.is_done and not missed
  -- A replay that may prove inexact must not have replaced a checkpoint by then.
  self.saves_replay = not (self.history.unproven or replay.doubt or missed)
    and (not self.previous or self.previous.token == UNVERIFIED or not replay:is_comparable())
  if replay.unread[1] then self.notify(REPLAY) end
end

function Once:fetch(max, timeout_ms)
  return self.replay and self.replay:read(max) or Checkpoint.fetch(self, max, timeout_ms)
end

--- Commits the rebuilt state, or raises if it is wrong.
function Once:end_replay()
  history.end_replay(self.history, self.script.dead_letter)
  if self.replay.missed then deletions.confirm(self, self.replay.missed) end
  local objection = self.replay:objection(is_empty(self.roots[1]))
  if objection and not self.options.keep_state then
    if self.saves_replay then must(self.file:remove()) end
    history.reject(objection)
  end
  if objection then self.notify("warning: " .. objection .. "; keeping the rebuilt state") end
  if not (self.replay.commit.state or is_empty(self.roots[1])) then self.notify(UNCHECKED) end
  self.replay, self.outbox.is_muted, self.unsaved = nil, false, true
  if not self.history.unproven then self:commit() end
end

-- ---- commits ----

local function transact(self, body)
  local store = self.options.store
  local done, message, code = errors.catch(store.transaction, store, body, { sync = true })
  self.outbox.is_sending = false
  if message and code ~= "stale" then message = "the commit failed: " .. message end
  must(done or nil, message, code)
end

local function send(self, consumer, commits)
  self.warn()
  transact(self, function(tx)
    self.outbox:send(tx)
    if consumer then tx:commit_offsets(consumer, commits) end
  end)
  self.warn()
  local _, message, code = errors.catch(conditions.verify_committed, self.outbox)
  self.outbox:clear()
  self.is_tight = false
  self.length, self.bytes, self.full = 0, 0, math.max(self.full, self.least_full)
  disk.after_commit(self)
  if message then errors.fail(code, message) end
end

--- Completes the commit of one partition.
---@type fun(self, commit: sediment.job.commit, position: table, partitions: integer)
Once.describe = function() end

Once.persist = proposal.commit

local function commits_of(self, token, marks)
  local past, commits, has_state = self.history, {}, not is_empty(self.roots[1])
  local commit = {
    token = token, done = self.is_done, script = self.identity, own = OwnTopics.format(marks),
    ticked = past.ticked, feedback = past.feedback, tracked = past.tracked,
    altered = past.altered, flushed = past.flushed, outputs = history.output_names(past),
    wrote = past.wrote, silent = past.silent and not past.wrote,
  }
  commit.state = self:fingerprint()
  for topic, partitions in pairs(self.positions) do
    for p, position in pairs(self.retired[topic] and {} or partitions) do
      commit.first = has_state and (position.first or 0) or nil
      commit.floor = (position.floor or -1) >= position.offset and position.floor or nil
      commit.start = not has_state and position.first or nil
      self:describe(commit, position, #partitions + 1)
      set(commits, topic, p, { offset = position.offset, metadata = job_commit.format(commit) })
    end
  end
  return commits
end

---@param offsets table
---@param has_moved boolean
function Once:save(offsets, has_moved)
  if self.retry_at then errors.fail("too_large", "the output does not fit into one transaction") end
  if self.outbox.failure then errors.fail("script", self.outbox.failure) end
  local lost_write = self.host.will_retry and self.outbox.lost_write
  if lost_write then errors.fail("script", lost_write) end
  lapses.report(self.outbox, self.notify)
  self.windows:note_activity()
  coalescing.apply(self.outbox)
  collect(self)
  self.unsaved = self.unsaved or has_moved or next(self.own.deleted) ~= nil
  if self.outbox.length == 0 and not self.unsaved then return end
  local consumer = self.cluster or assert(self.group_offsets).consumer
  local restartable = self.script.on_reset ~= nil or history.is_replayable(self.history)
  local extra = { history = self.history, restartable = restartable, token = UNVERIFIED }
  extra.needs_replay = not (self.script.on_reset or is_empty(self.roots[1]))
  extra.own = self.resetting and {} or check_topics(self, self.history)
  if self.replay then
    if self.saves_replay then self:write(extra) end
    return
  end
  local needs_another = self.own:needs_another_commit(extra.own)
  self:persist(extra, function(token)
    local commits = commits_of(self, token, extra.own)
    if not self.cluster then must(consumer:assignment()) end -- It learns of added partitions.
    send(self, consumer, commits)
    self.commits, self.own.marks, self.own.deleted = commits, extra.own, {}
  end)
  if needs_another then self:save(offsets, true) end
end

function Once:commit(handled) return disk.call(self, Checkpoint.commit, handled) end

--- It uses a transaction, so that an instance that has been replaced cannot move the offsets back.
function Once:recommit()
  if not next(self.commits) then return end
  transact(self, function(tx) tx:commit_offsets(self.cluster, self.commits) end)
end

--- Coalescing may make room instead, unless a call is known to need the whole transaction.
function Once:must_commit()
  local outbox = self.outbox
  if outbox.bytes < self.full then return self.retry_at ~= nil end
  coalescing.apply(outbox)
  return outbox.bytes >= self.full / 2 or self.retry_at ~= nil or self.is_tight
end

local function has_writes(outbox)
  return outbox.length > 0 or outbox.callbacks[1] ~= nil and not outbox.is_muted
end

function Once:has_output() return has_writes(self.outbox) or next(self.own.deleted) ~= nil end

local function discard_output(self)
  self.bytes, self.retry_at, self.interruption = 0, nil, nil
  self.outbox:roll_back()
  self.windows:forget()
  forget_reads(self)
end

--- After a transient failure the run begins again from its last commit. On a cluster, fencing first
--- settles a transaction whose outcome is unknown.
function Once:roll_back()
  discard_output(self)
  self.own.marks, self.own.deleted = {}, {}
  if self.cluster then self.unfenced = {} end
end

--- If a call's output did not fit because of earlier output, the run resumes from its checkpoint,
--- and then commits before that call.
function Once:recover(message, code)
  local size = self.retry_at
  self.full, self.is_tight = size or self.full, size ~= nil
  discard_output(self)
  -- A table of a deleted topic may fail before the commit has checked it.
  if TABLE_FAILURES[code] then
    local _, reason, outcome = errors.catch(check_topics, self)
    if outcome == "policy" then errors.fail(outcome, reason) end
    if outcome == "resync" then message, code, size = reason, outcome, nil end
  end
  self.own.marks = {}
  return size ~= nil or Checkpoint.recover(self, message, code)
end

--- Calls the callbacks of append_async, and raises if a failure has gone unreported.
function Once:deliver()
  must(self.script:call(function()
    self.outbox:deliver()
    for _, pending in ipairs(self.outbox.failures) do
      if not pending.is_reported then error("append_async failed: " .. pending[2], 0) end
    end
    self.outbox.failures = {}
  end))
end

-- ---- the script's functions ----

local function stop_for_commit(self)
  self.stopped = true
  error "a commit must come first"
end

--- Wraps `on_record`, to stop before a record when the outbox is full or windows must close.
--- With `key`, what `init` writes counts only for a key's first state.
function Once:handler(script, states)
  local outbox, loans, windows = self.outbox, self.outbox.loans, self.windows
  local function init(state, store, name)
    local length, bytes = outbox.length, outbox.bytes
    script.init(state, store, name)
    if states[name] then outbox:truncate(length, bytes) end
    self.length, self.bytes = outbox.length, outbox.bytes
  end
  local wrapped = setmetatable({ init = script.init and init }, { __index = script })
  local on_record, upgrade = Checkpoint.handler(self, wrapped, states)
  return function(record, state)
    local bytes = outbox.bytes
    if bytes >= self.full or self.retry_at or windows.is_due then stop_for_commit(self) end
    self.length, self.bytes, self.index = outbox.length, bytes, self.index + 1
    if self.is_done and not outbox.is_muted then self.is_done = false end
    if outbox.lapses then lapses.report(outbox, self.notify) end
    if loans.short then loans:end_call() end
    outbox.edit_count, outbox.may_edit = 0, not (outbox.has_reactions or script.key)
    windows.headers = record.headers or false
    outbox.has_new_write = false
    on_record(record, state)
    if outbox.has_new_write or outbox.edit_count > 0 then self.history.wrote = true end
    outbox.edit_count, outbox.may_edit = 0, false
  end, upgrade
end

function Once:undo_record()
  coalescing.undo(self.outbox)
  local has_failed = not self.stopped
  if has_failed then self.outbox:truncate(self.length, self.bytes) end
  self.stopped = false
  collect(self) -- An inexact replay is no failure of the record.
  if has_failed then self.outbox.lapses = false end
  return has_failed
end

--- Calls one on_close. Returns false if there was none to call.
---@return boolean
function Once:close_window()
  self.bytes = self.outbox.bytes
  self.outbox.loans:end_call()
  return self.windows:close_next()
end

function Once:flush(hook)
  local length = self.outbox.length
  hook()
  if self.outbox.length > length then self.history.flushed = true end
end

--- Ticks wait for the end of a replay.
function Once:tick(hook)
  if self.replay then return end
  local now = self.host.clock.monotonic_ms
  local began = now()
  local before = not self.history.altered and began >= (self.probe_at or 0) and self:fingerprint()
  if before then self.probe_at = began + 2 * PROBE_PAUSE * (now() - began) end
  local length = self.outbox.length
  self.is_done, self.bytes = false, self.outbox.bytes
  Checkpoint.tick(self, hook)
  if self.outbox.length > length then self.history.ticked = true end
  if before and before ~= self:fingerprint() then self.history.altered = true end
end

--- `on_reset` may write more than one transaction holds, since it is called again after a crash.
--- It is never replayed, so it may read the output.
function Once:reset(hook)
  collect(self)
  function self.outbox.on_full() send(self) end
  self.windows:clear()
  Checkpoint.reset(self, hook)
  self.outbox.on_full = nil
  forget_reads(self)
end

--- Drops the output of `on_done` if it is a repetition, or if the next run will finish the work.
--- That happens afterwards, so that `on_done` can read what it writes.
function Once:finish(hook, is_interrupted)
  local outbox, before = self.outbox, self.script.on_done and self:fingerprint()
  outbox.is_muted = false
  hook()
  outbox.is_muted = self.is_done or is_interrupted or self.replay ~= nil
  if outbox.is_muted then outbox:clear() end
  if not has_writes(outbox) then return end
  self.is_done, self.unsaved, self.history.flushed = true, true, true
  if before and before ~= self:fingerprint() then self.history.altered = true end
end

return Once
