-- Runs a job: calls its script for each record and each tick, and decides when to commit.
--
-- A commit covers only records that `on_record` has returned from, or that became dead letters.
-- However a run ends, the next one resumes at the first record that was not handled.
local check = require "sediment.base.check"
local Checkpoint = require "sediment.job.checkpoint"
local Committer = require "sediment.job.committer"
local dead_letters = require "sediment.job.dead_letters"
local Expiry = require "sediment.job.expiry"
local formats = require "sediment.job.formats"
local merge = require "sediment.job.merge"
local offsets = require "sediment.local.offsets"
local Once = require "sediment.job.once"
local pending = require "sediment.base.pending"
local record_tables = require "sediment.consumer.record_tables"
local sources = require "sediment.job.source"
local unicode = require "sediment.base.unicode"

local runner = {}

local must, catch = check.or_throw, check.catch

local READ, FAST_READ = 500, 1000 -- records per read; a fast script gains from fewer reads
local SLICE_MS = 200 -- the longest wait before the host is asked whether to stop
local STRIDE_MS = 20 -- A slow script gets fewer records at once, so that progress stays current.
local COMMIT_MS = 100 -- how long a following run keeps output that only a commit makes visible
local MESSAGE_SHOWN = 4096 -- bytes of a failed record's error

local NEEDS_FROM = { resync = true, offset_out_of_range = true }
local REPLAY_FAILED = "warning: %d of the replayed records failed; a replay writes no dead letters"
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
---@field progress fun(lag: fun(): integer?): sediment.job.progress
---@field describe fun(record: table): string
---@field on_moved fun(group: string, replaced: table) `from` has replaced a group's commits

---@class sediment.job.options
---@field store? any
---@field partition? string a standalone partition directory to read instead
---@field open_partition? function opens that
---@field group? string without it, nothing is committed
---@field from any
---@field follow? boolean
---@field keep_state? boolean
---@field state_dir? string

-- ---- commits ----

-- What a failed hook has left half done must not be committed.
local function call_hook(self, name, argument, consequence)
  if not self.script[name] then return end
  local done, message, code = self.script:call(self.script[name], self.state, argument)
  if done then return end
  self.hook_failed = true
  must(nil, message .. "\n  in " .. name .. (consequence or ""), code)
end

-- The script may have changed its state or produced output since the last commit.
local function note_change(self)
  self.committer:touch()
  self.changed = true
  if self.is_prompt and not self.commit_at then self.commit_at = self.now() + COMMIT_MS end
end

-- Appends come first because their callbacks may print.
local function write_out(self, is_last)
  if self.options.group or is_last then must(pending.confirm_all()) end
  self.committer:deliver()
  if self.dead then must(self.dead:flush()) end
  must(self.host.flush_output())
end

local function commit(self, is_last)
  if self.script.on_commit and (self.changed or is_last) then
    self.committer:flush(function() call_hook(self, "on_commit", self.committer.script_store) end)
    note_change(self)
  end
  write_out(self, is_last)
  local handled = self.in_hand and self.handled or nil
  if not handled and (self.options.group or is_last) then self.expiry:check_positions() end
  self.committer:commit(handled)
  self.handled, self.since, self.changed, self.commit_at = {}, 0, false, nil
  self.committed_letters = self.letters
  return true
end

local function commit_if_affordable(self)
  if self.committer:may_commit() then return commit(self) end
  must(self.host.flush_output())
  return false
end

-- A late tick is not made up for.
local function tick(self, now)
  local every = self.script.tick_ms
  self.tick_at = self.tick_at + every > now and self.tick_at + every or now + every
  self.committer:tick(function()
    call_hook(self, "on_tick", self.host.clock.wall_ms())
    note_change(self)
  end)
end

local function keep_time(self)
  local now = self.now()
  if self.tick_at and now >= self.tick_at then tick(self, now) end
  if self.committer:must_commit() then
    commit(self)
  elseif self.commit_at and now >= self.commit_at and not commit_if_affordable(self) then
    self.commit_at = now + STRIDE_MS
  end
  if self.options.follow then self.committer:keep_alive() end
end

-- ---- records ----

---@return true?, string?, string?
local function send_dead_letter(self, record, failure)
  local also, code = "", "script"
  if self.dead then
    local done, why
    done, why, code = self.dead:append(record, failure)
    if done then
      local counter = self.committer.replay and "replay_failures" or "letters"
      self[counter] = self[counter] + 1
      return true
    end
    also = ("\n  and it cannot be written to the dead-letter topic %s: %s"):format(
      self.script.dead_letter, why)
  end
  return nil, ("%s%s\n  in record %s"):format(
    unicode.abbreviate(failure, MESSAGE_SHOWN), also, self.host.describe(record)), code
end

-- Handles some records of a span from `first` on, and returns the index after them.
local function handle(self, span, first)
  local buffer, topic, p, began = self.source.buffer, span.topic, span.partition, self.now()
  local last = math.min(span.last, first + self.stride - 1)
  if self.formats then last = must(formats.fetch(self.formats, buffer, span, first, last)) end
  local at, failure = record_tables.call(
    buffer, first, last, self.script.handler, self.on_record, self.state, topic, p)
  must(nil, self.host.output_failure(), "io")
  local is_sent, message, code
  if failure and self.committer:undo_record() then
    is_sent, message, code = send_dead_letter(self, buffer:record(at, topic, p), failure)
  end
  if is_sent then at = at + 1 end
  if at > first then
    self.handled[topic] = self.handled[topic] or {}
    self.handled[topic][p], self.since = buffer:offset(at - 1) + 1, self.since + at - first
    note_change(self)
    self.progress:add_many(at - first, (buffer:measure(first, at - 1)))
  end
  must(nil, message, code)
  self.stride = self.now() - began < STRIDE_MS and math.min(FAST_READ, 2 * self.stride) or 1
  return at
end

-- Returns false if the host stops the run. The rest is then still in hand, as after a failure.
local function handle_all(self, spans)
  self.in_hand = true
  for _, span in ipairs(spans) do
    local at = span.first
    while at <= span.last do
      if self.host.should_stop() then return false end
      at = handle(self, span, at)
      keep_time(self)
    end
  end
  self.in_hand = false
  return true
end

local function read(self)
  local every, most, now = self.script.commit_every, math.max(READ, self.stride), self.now()
  if every then most = math.min(most, every - self.since % every) end
  local wake_at = math.min(now + SLICE_MS, self.tick_at or math.huge, self.commit_at or math.huge)
  local timeout_ms = self.options.follow and math.max(1, wake_at - now) or 0
  local ok, spans, message, code =
    pcall(catch, self.committer.read, self.committer, most, timeout_ms)
  if not ok then must(nil, tostring(spans), "script") end -- `on_corrupt` has raised it.
  return must(spans, message, code)
end

-- Reads and handles some records. Returns whether the run continues.
local function step(self)
  local spans, every = read(self), self.script.commit_every
  self.expiry:check_read(spans)
  if not handle_all(self, spans) then return false end
  if every and self.since > 0 and (self.since >= every or #spans == 0) then
    commit_if_affordable(self)
  end
  keep_time(self)
  self.progress:tick()
  if self.host.should_stop() then return false end
  if self.committer.replay then return #spans > 0 end
  if self.options.follow or #spans > 0 and not self.committer:is_at_end() then return true end
  -- A member of a cluster's group has no partitions during a rebalance, which looks like the end.
  local backend = self.source.consumer and self.source.consumer.backend
  return backend and backend.await_rebalance and must(backend:await_rebalance())
end

local function work(self)
  self.replay_failures = 0
  repeat until not step(self)
  if not self.committer.replay or self.host.should_stop() then return true end
  commit(self) -- `on_commit` sees the last replayed records while its output is still dropped.
  if self.replay_failures > 0 then self.host.notify(REPLAY_FAILED:format(self.replay_failures)) end
  self.committer:end_replay()
  return work(self)
end

-- ---- a run ----

local function begin(self)
  local script, committer, follow = self.script, self.committer, self.options.follow
  self.state, self.handled, self.since, self.in_hand = {}, {}, 0, false
  if committer.holds_output then self.letters = self.committed_letters end
  if not script.key then call_hook(self, "init", committer.script_store) end
  self.on_record = committer:begin(self.state)
  self.progress = self.host.progress(function() return self.source:lag() end)
  self.expiry =
    Expiry.new(self.source, function(...) return committer:committed(...) end, self.host.notify)
  self.is_prompt = follow and script.commit_every
    and (script.on_tick or script.on_commit or committer.holds_output)
  self.tick_at = follow and script.on_tick and self.now() + script.tick_ms or nil
  if committer:has_output() then note_change(self) end
  if not committer.resetting then return end
  committer:reset(function() call_hook(self, "on_reset", committer.script_store) end)
  note_change(self)
  commit(self)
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
    return write_out(self, true)
  end
  commit(self, true)
end

-- Commits what was handled before a failure, if that is safe. Returns what to add to its message.
local function salvage(self, message, code)
  -- The failed call may have changed the state halfway, so it must not be saved.
  if self.committer.saves_state then
    local is_explained = code == "resync" or code == "policy"
    return is_explained and "" or "\n  the next run resumes from the last checkpoint"
  end
  local advice = NEEDS_FROM[code] and "\n  (--from earliest starts over)" or ""
  if not self.source.group or not self.script.commit_every then return advice end
  -- The script may have failed on the report of an append that belongs to an earlier record.
  if self.hook_failed or pending.has_unconfirmed_failure() then
    return advice .. "\n  " .. REDELIVERED
  end
  local done, why = catch(commit, self)
  if done then why = "earlier records are committed; the next run resumes there" end
  return advice .. "\n  " .. (why == message and REDELIVERED or why)
end

local function attempt(self)
  begin(self)
  local done, message, code = catch(work, self)
  if not done then return nil, message .. salvage(self, message, code), code end
  finish(self)
  return { dead_letters = self.letters }
end

local function perform(self)
  local committer, name = self.committer, self.script.dead_letter
  committer:open()
  if name and self.options.store then
    self.dead = must(dead_letters.open(committer.script_store, name, self.host.notify))
  end
  while true do
    local report, message, code = catch(attempt, self)
    if report or not committer:recover(message, code) then return report, message, code end
  end
end

local function open_source(script, options, host)
  if not options.store then
    return sources.of_partition(options.partition, script, options.open_partition)
  end
  if options.group then offsets.make_permanent(options.store, options.group) end
  local source, message, code = sources.of_store(options.store, {
    topics = script.reads, group = not script.checkpoint and options.group or nil,
    on_corrupt = script.on_corrupt, isolation = script.isolation,
  }, host)
  if not source then return nil, message, host.should_stop() and "signal" or code end
  return script.order and merge(source, script, options.follow) or source
end

--- Runs a job to the end of its topics, or until the host stops it. The code is "signal" if the
--- host has done so before the job began.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
---@return { dead_letters: integer }? report, string? message, string? code
function runner.run(script, options, host)
  local formatted, chosen, failure = catch(formats.apply, script, options.store, options.partition)
  if not formatted then return nil, chosen, failure end
  script = formatted
  local source, why, what = open_source(script, options, host)
  if not source then return nil, why, what end
  local class = script.exactly_once and Once or script.checkpoint and Checkpoint or Committer
  local committer = Committer.new(class, script, source, options, host)
  local ok, report, message, code = pcall(catch, perform, {
    script = script, options = options, host = host, source = source, committer = committer,
    now = host.clock.monotonic_ms, stride = 1, letters = 0, committed_letters = 0, formats = chosen,
  })
  committer:close()
  local closed
  closed, why, what = source:close()
  if not ok then error(report, 0) end
  if report and not closed then return nil, why, what end
  return report, message, code
end

return runner
