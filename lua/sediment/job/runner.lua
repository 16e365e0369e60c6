-- Runs a job: reads its records, and calls its script for each.
--
-- A commit covers only records that `on_record` has returned from, or that became dead letters.
-- However a run ends, the next one resumes at the first record that was not handled.
local Batch = require "sediment.table.kv.batch"
local Checkpoint = require "sediment.job.checkpoint"
local Committer = require "sediment.job.commit"
local commits = require "sediment.job.commit.schedule"
local deep_copy = require "sediment.base.deep_copy"
local disk = require "sediment.job.disk"
local ends = require "sediment.job.input.ends"
local Expiry = require "sediment.job.input.skipped_records"
local errors = require "sediment.base.errors"
local formats = require "sediment.job.input.formats"
local internal_topics = require "sediment.job.internal_topics"
local late_records = require "sediment.job.window.late"
local merge = require "sediment.job.input.merge"
local offsets = require "sediment.local.offsets"
local Once = require "sediment.job.checkpoint.exactly_once"
local record_tables = require "sediment.consumer.record_tables"
local sources = require "sediment.job.input.source"
local Stateless = require "sediment.job.commit.table_job"
local transient = require "sediment.base.transient"
local unicode = require "sediment.base.unicode"
local window_order = require "sediment.job.window.order"
local warn_of_growth = require "sediment.job.growth"

local runner = {}

local must, catch = errors.must, errors.catch
local call_hook, note_change, commit = commits.call_hook, commits.note_change, commits.commit

local READ, FAST_READ = 500, 1000 -- records per read; a fast script gains from fewer reads
local SLICE_MS = 200 -- the longest wait before the host is asked whether to stop
local STRIDE_MS = 20 -- A slow script gets fewer records at once, so that progress stays current.
local MESSAGE_SHOWN = 4096 -- bytes of a failed record's error

local START_OVER = "\n  (--from earliest starts over)"
local ADVICE = {
  resync = "\n  (--keep-state continues without them, and repeats no record)" .. START_OVER,
  offset_out_of_range = START_OVER,
}
local REPLAY_FAILED = "warning: %d of the replayed records failed; a replay writes no dead letters"
local STATE_KEPT = "warning: if a failed record has changed `state`, the checkpoint keeps that " ..
  "change; check each record before changing the state, or keep the state in tables"
local SALVAGED = "earlier records are committed; the next run resumes there"
local REDELIVERED = "the records since the last commit are delivered again by the next run"

---@class sediment.job.progress
---@field add_many fun(self, records: integer, bytes: integer)
---@field tick fun(self)
---@field erase fun(self)

--- What a job needs from the program that runs it.
---@class sediment.job.host
---@field clock { monotonic_ms: (fun(): integer), wall_ms: (fun(): integer) }
---@field should_stop fun(): any
---@field notify fun(message: string)
---@field flush_output fun(): true?, string?, string? what the script has written to files
---@field output_failure fun(): string? why one of those writes has failed
---@field watches_files? boolean those two know of every such write
---@field confirm_appends fun(): true?, string?, string? waits for those of append_async
---@field has_failed_append fun(): any since the last call of that
---@field will_retry? fun(message: string): boolean it calls Run:recover after that failure
---@field retry? sediment.retry for job/loop.lua, with the next two
---@field sleep? fun(ms: integer) ends early if the host stops
---@field forget_appends? fun() those that have failed, since a new run repeats their records
---@field watch_records? fun(on_record: function): function wraps the script's function
---@field catches_signals? boolean the process is the job's, so a debug hook may end a wait
---@field is_quiet? boolean it wants no warning that a correct script can get too
---@field slice_ms? integer under a scheduler: how long a step works
---@field pace? fun() and what lets other coroutines run within one
---@field progress fun(lag: fun(): integer?): sediment.job.progress
---@field describe fun(record: table): string
---@field on_moved fun(group: string, replaced: table) `from` has replaced a group's commits

---@class sediment.job.options
---@field store? any
---@field script_store? any what the script gets instead, unless it has `exactly_once`
---@field partition? string a standalone partition directory to read instead
---@field open_partition? function opens that
---@field group? string without it, nothing is committed
---@field from any
---@field follow? boolean
---@field keep_state? boolean
---@field state_dir? string
---@field counts? table those of an earlier run, which this one continues

-- ---- records ----

-- Undoing a record, or finding out what it has changed, would take a copy of the state for each.
local function warn_of_state(self)
  if self.has_warned or self.host.is_quiet then return end
  if not self.script.checkpoint or Once.is_empty(self.state) then return end
  self.has_warned = true
  self.host.notify(STATE_KEPT)
end

---@return true?, string?, string?
local function send_dead_letter(self, record, failure, is_transient)
  local also, code = "", "script"
  if self.dead and not (self.outbox.failure or is_transient) then
    local done, why
    done, why, code = self.dead:append(record, failure)
    if done then
      if self.committer.replay then self.replay_failures = self.replay_failures + 1
      else self.counts.dead_letters = self.counts.dead_letters + 1 end
      warn_of_state(self)
      return true
    end
    also = ("\n  and it cannot be written to the dead-letter topic %s: %s"):format(
      self.script.dead_letter, why)
  end
  local message = ("%s%s\n  in record %s"):format(
    unicode.abbreviate(failure, MESSAGE_SHOWN), also, self.host.describe(record))
  if is_transient then transient.note(message) end -- The abbreviation may have cut its cause.
  return nil, message, code
end

-- Handles some records of a span, and removes them from it.
local function handle(self, span)
  local buffer, topic, p, began = self.source.buffer, span.topic, span.partition, self.now()
  local first, since = span.first, transient.checkpoint()
  local last = math.min(span.last, first + self.stride - 1)
  if self.formats then last = must(formats.fetch(self.formats, buffer, span, first, last)) end
  self.calling, self.committer.index = span, first - 1
  local at, failure =
    self.call(buffer, first, last, self.script.handler, self.on_record, self.state, topic, p)
  self.calling = nil
  local output_failure = self.host.output_failure()
  if output_failure then errors.fail("io", output_failure) end
  local is_sent, message, code
  if failure and self.committer:undo_record() then
    is_sent, message, code =
      send_dead_letter(self, buffer:record(at, topic, p), failure, transient.is(failure, since))
  end
  if is_sent then at = at + 1 end
  span.first = at
  if at > first then
    self.handled[topic] = self.handled[topic] or {}
    self.handled[topic][p], self.since = buffer:offset(at - 1) + 1, self.since + at - first
    note_change(self)
    self.counts.records = self.counts.records + at - first
    self.progress:add_many(at - first, (buffer:measure(first, at - 1)))
  end
  self.record_failed = message ~= nil
  if message then errors.fail(code, message) end
  self.stride = self.now() - began < STRIDE_MS and math.min(FAST_READ, 2 * self.stride) or 1
end

local function must_pause(self) return self.host.should_stop() or self.now() >= self.pause_at end

-- Returns false if it has to pause first. So do the next two.
local function close_windows(self)
  while self.windows and self.windows.is_due and self.committer:close_window() do
    note_change(self)
    if self.committer:must_commit() then commit(self) end
    if must_pause(self) then return false end
  end
  return true
end

-- After a pause or a failure, the rest is still in hand.
local function handle_all(self)
  while close_windows(self) and not self.host.should_stop() do
    local span = self.in_hand[self.span]
    if not span then
      self.in_hand = false
      return true
    end
    handle(self, span)
    if span.first > span.last then self.span = self.span + 1 end
    commits.keep_time(self)
    if must_pause(self) then break end
  end
  return false
end

local function follow_clock(self)
  while self.windows and not self.committer.replay and self.windows:follow_clock(self.source) do
    note_change(self)
    if not close_windows(self) then return false end
  end
  return true
end

local function read(self, wake_at)
  local every, most, now = self.script.commit_every, math.max(READ, self.stride), self.now()
  if every then most = math.min(most, every - self.since % every) end
  wake_at = math.min(wake_at, self.tick_at or math.huge, self.commit_at or math.huge)
  local timeout_ms = self.options.follow and math.max(1, wake_at - now) or 0
  if not self.windows then warn_of_growth(self) end
  self.source.buffer:clear()
  self.batch:renew()
  local ok, spans, message, code =
    pcall(catch, self.committer.read, self.committer, most, timeout_ms)
  self.has_lost_records = not ok or not spans and #self.source.buffer > 0
  if not ok then errors.fail("script", tostring(spans)) end -- `on_corrupt` has raised it.
  self.in_hand, self.span = must(spans, message, code), 1
  if self.windows then window_order.check(self.source, assert(spans)) end
  self.expiry:check_read(spans)
end

-- Reads and handles some records. Returns whether the run continues.
local function step(self, until_ms, wait_ms)
  local function allow_slice()
    self.pause_at = math.min(until_ms, self.now() + (self.host.slice_ms or math.huge))
  end
  allow_slice()
  if self.unfinished then self:unfinished() end
  if not close_windows(self) then return not self.host.should_stop() end
  if not self.in_hand then
    read(self, math.min(until_ms, self.now() + wait_ms))
    allow_slice()
  end
  local count, every = #self.in_hand, self.script.commit_every
  if not (handle_all(self) and follow_clock(self)) then return not self.host.should_stop() end
  if every and self.since > 0 and (self.since >= every or count == 0) then
    commits.commit_if_affordable(self)
  end
  commits.keep_time(self)
  self.progress:tick()
  if self.host.should_stop() then return false end
  if self.committer.replay then return count > 0 end
  if self.options.follow or count > 0 and not self.committer:is_at_end() then return true end
  -- A member of a cluster's group has no partitions during a rebalance, which looks like the end.
  local backend = self.source.consumer and self.source.consumer.backend
  return backend and backend.await_rebalance and must(backend:await_rebalance()) or false
end

-- A run has recovered once it has committed the work that failed. Its input may have shrunk since.
local function check_recovery(self)
  if self.windows and self.windows.is_due then return end
  if self.counts.records < self.recovers_at and self:lag() > 0 then return end
  if self.script.commit_every then commit(self) end
  self.recovers_at = nil
end

local function work(self, ...)
  if step(self, ...) then
    if self.recovers_at then check_recovery(self) end
    return true
  end
  if not self.committer.replay or self.host.should_stop() then return false end
  commit(self) -- `on_commit` sees the last replayed records while its output is still dropped.
  if self.replay_failures > 0 then self.host.notify(REPLAY_FAILED:format(self.replay_failures)) end
  self.committer:end_replay()
  return true
end

-- ---- a run ----

local function begin(self)
  local script, committer, follow = self.script, self.committer, self.options.follow
  self.state, self.handled, self.since, self.in_hand = committer:new_state(), {}, 0, false
  self.replay_failures, self.record_failed, self.unfinished = 0, false, nil
  for name, count in pairs(committer.holds_output and self.committed or {}) do
    self.counts[name] = count
  end
  if not script.key then call_hook(self, "init", committer.script_store) end
  self.windows = committer.windows and committer.windows.list[1] and committer.windows
  if self.windows then
    self.source, self.windows.on_late = window_order.source(self), late_records(self)
    committer.source = self.source
  end
  self.on_record = committer:begin(self.state)
  if self.host.watch_records then self.on_record = self.host.watch_records(self.on_record) end
  self.progress = self.host.progress(function() return self.source:lag() end)
  self.expiry =
    Expiry.new(self.source, function(...) return committer:committed(...) end, self.host.notify)
  self.expiry.needs_all = self.windows and true or script.rebuild == false
  self.is_prompt = follow and script.commit_every
    and (script.on_tick or script.on_commit or committer.holds_output)
  if follow and script.on_tick then
    self.tick_at = self.committed_tick_at or self.now() + script.tick_ms
    self.committed_tick_at = self.tick_at
  end
  if committer:has_output() then note_change(self) end
  if committer.resetting then
    committer:reset(function() call_hook(self, "on_reset", committer.script_store) end)
    note_change(self)
    commit(self)
  end
  self.has_begun = true
end

-- Offsets are committed after `on_done`, so that its result cannot be lost. A state is saved before
-- it, because `on_done` may change the state and the next run calls it again.
local function finish(self)
  local committer = self.committer
  if committer.saves_state then commit(self) end
  self.progress:erase()
  committer:finish(function()
    local consequence = self.source.group and "; records since the last commit are not committed"
    call_hook(self, "on_done", committer.script_store, consequence)
  end, not self.options.follow and self.host.should_stop() and true or false)
  if committer:has_output() then
    note_change(self)
  elseif committer.saves_state then
    return commits.write_out(self, true)
  end
  commit(self, true)
end

-- Commits what was handled before a failure, if that is safe. Returns what to add to its message.
local function salvage(self, message, code)
  local is_undone =
    self.record_failed and self.committer.undoes_records and self.script.commit_every
  if is_undone and catch(commit, self) then return "\n  " .. SALVAGED end
  -- The failed call may have changed the state halfway, so it must not be saved.
  if self.committer.saves_state then
    local is_explained = code == "resync" or code == "policy"
    return is_explained and "" or "\n  the next run resumes from the last "
      .. self.committer.resumes_from
  end
  local advice = ADVICE[code] or ""
  if not self.source.group or not self.script.commit_every then return advice end
  -- The script may have failed on the report of an append that belongs to an earlier record.
  -- A failed write to a file also drops the buffered output of earlier records.
  local may_lack_output = message and self.record_failed and self.script.on_commit
    and not self.host.watches_files
  if self.hook_failed or may_lack_output or self.host.has_failed_append() then
    return advice .. "\n  " .. REDELIVERED
  end
  local done, why = catch(commit, self)
  if done then why = SALVAGED end
  return advice .. "\n  " .. (why == message and REDELIVERED or why)
end

-- Returns true instead of a failure if the run can begin again.
local function attempt(self, f, ...)
  self.outbox.is_paused, self.outbox.thread = false, self.host.pace and coroutine.running()
  self.is_cut_short = true -- It stays so if the memory runs out in the library.
  local result, message, code = self.batch:call(catch, f, self, ...)
  self.is_cut_short = false
  local will_retry = message and self.host.will_retry and self.host.will_retry(message)
  if message and f == work and not will_retry then
    message = message .. salvage(self, message, code)
  end
  self.outbox.is_paused = true
  if not message then return result or false end
  if will_retry then return nil, message, code end
  local recovers, why, what = catch(self.committer.recover, self.committer, message, code)
  if code == window_order.NEEDS_MERGE then recovers, self.committer.interruption = true, nil end
  if not recovers then return nil, why or message, what or code end
  self.has_begun = false
  return true
end

--- One run of a job. After a method has returned a failure, call `recover` or `close`.
---@class sediment.job.run
---@field source table
---@field committer table
---@field script table
---@field batch sediment.table.batch
---@field committed { records: integer, dead_letters: integer, late: integer }
---@field recovers_at? integer after `recover`: the count of records at which it has recovered
---@field has_begun? boolean
---@field unfinished? function the commit or tick that is in progress, or has failed
---@field pause_at number when the current step must end
---@field changed? boolean
---@field in_hand table[]|false
---@field span integer the first of those that has a record left
---@field windows? sediment.window.set
---@field [string] any
local Run = {}
Run.__index = Run

--- Calls `init`, and finds where to resume.
---@return true?, string?, string?
function Run:begin()
  while not self.has_begun do
    local result, message, code = attempt(self, disk.call, begin)
    if result == nil then return nil, message, code end
  end
  return true
end

--- Does some work. Returns false at the end of the topics, or if the host stops the run.
---@param until_ms? number by the host's monotonic clock
---@param wait_ms? integer for records
---@return boolean?, string?, string?
function Run:step(until_ms, wait_ms)
  local done, message, code = self:begin()
  if not done then return nil, message, code end
  return attempt(self, work, until_ms or math.huge, wait_ms or SLICE_MS)
end

--- Call it after a transient failure. An exactly-once run begins again from its last commit. Any
--- other keeps its position and its state, and its next step repeats only what has failed. Returns
--- false if it cannot tell what that is; the caller then opens a new run.
---@return boolean
function Run:recover()
  self.hook_failed, self.outbox.is_paused = false, true
  if self.committer.holds_output then
    local reached = self.counts.records + (self.in_hand and 1 or 0)
    self.recovers_at = math.max(self.recovers_at or 0, reached)
    self.has_begun, self.in_hand = false, false
    self.committer:roll_back()
    return true
  end
  if not self.has_begun or self.is_cut_short or self.has_lost_records then return false end
  if self.host.has_failed_append() then return false end
  if self.record_failed then warn_of_state(self) end
  self.recovers_at = 0
  return true
end

--- Ends a run that has not recovered: commits the records that it has handled, if that is safe.
function Run:abandon()
  if self.has_begun and not self.committer.holds_output then salvage(self) end
end

--- Whether all that the source has delivered has had its effect.
---@return boolean?
function Run:is_settled()
  return self.has_begun
    and not (self.in_hand or self.committer.replay or self.windows and self.windows.is_due)
end

--- Commits now, unless the script commits only at its end.
---@return boolean?, string?, string?
function Run:commit()
  local has_changed = self.changed or self.committer:has_output()
  if not (self.has_begun and has_changed and self.script.commit_every) then return true end
  return attempt(self, commit)
end

--- The offsets that the script has yet to get.
---@return integer
function Run:lag()
  local lag, options = 0, self.options
  local positions = self.has_begun and must(self.source:positions())
    or ends.with_commits(options.store, options.group, {})
  for name, partitions in pairs(ends.of(self.source.topics)) do
    for p, position in pairs(positions[name] or {}) do
      lag = lag + math.max(0, (partitions[p] or 0) - position)
    end
  end
  for _, span in ipairs(self.in_hand or {}) do lag = lag + span.last + 1 - span.first end
  return lag
end

--- Calls `on_done`, and commits. Returns true if the run has to begin again instead.
---@return boolean?, string?, string?
function Run:finish()
  if not self.has_begun then return true end
  local result, message, code = attempt(self, finish)
  return result and not self.has_begun, message, code
end

---@return true?, string?, string?
function Run:close()
  self.committer:close()
  return self.source:close()
end

local function open_source(script, options, host)
  if not options.store then
    return sources.of_partition(options.partition, script, options.open_partition)
  end
  if options.group then offsets.make_permanent(options.store, options.group) end
  local source, message, code = sources.of_store(options.store, {
    topics = script.reads, on_corrupt = script.on_corrupt, isolation = script.isolation,
    group = not (script.checkpoint or script.exactly_once) and options.group or nil,
  }, host)
  if not source then return nil, message, host.should_stop() and "signal" or code end
  return script.order and merge(source, script, options.follow, host.pace) or source
end

local function open_committer(self)
  local committer, name = self.committer, self.script.dead_letter
  committer:open()
  self.outbox = committer.outbox or {}
  if name and self.options.store then self.dead = must(internal_topics.dead_letters(self, name)) end
  return self
end

--- Takes what `pcall(errors.catch, ...)` has returned. After a failure it closes the run, and then
--- returns or raises that failure.
---@param ok boolean
---@param result any
---@return any, string?, string?
function Run:close_unless_done(ok, result, ...)
  if ok and result then return result end
  self:close()
  if not ok then error(result, 0) end
  return nil, ...
end

--- Takes the job's lock or joins its group. The code is "signal" if the host stops it meanwhile.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
---@return sediment.job.run? run, string? message, string? code
function runner.open(script, options, host)
  local formatted, chosen, failure = catch(formats.apply, script, options.store, options.partition)
  if not formatted then return nil, chosen, failure end
  script = formatted
  local source, why, what = open_source(script, options, host)
  if not source then return nil, why, what end
  local class = script.exactly_once and (script.checkpoint and Once or Stateless)
    or script.checkpoint and Checkpoint or Committer
  local counts = options.counts or { records = 0, dead_letters = 0, late = 0 }
  local run = setmetatable({
    script = script, options = options, host = host, source = source, formats = chosen,
    committer = Committer.new(class, script, source, options, host), call = record_tables.call,
    now = host.clock.monotonic_ms, stride = 1, counts = deep_copy(counts),
    committed = deep_copy(counts), batch = Batch.new(),
  }, Run)
  if host.slice_ms then
    local function is_over() return run.now() >= run.pause_at end
    function run.call(...) return record_tables.call_until(is_over, ...) end
  end
  return run:close_unless_done(pcall(catch, disk.call, run, open_committer))
end

---@param group string
---@return string
function runner.transactional_id(group) return "sediment.run." .. group end

return runner
