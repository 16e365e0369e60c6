-- What the failures of a script's files mean for one job of store:job. The job flushes those files
-- before each commit, and checks them after each call of `on_batch`.
local core = require "sediment.core"
local file_buffers = require "sediment.job.hosted.file_buffers"
local transient = require "sediment.base.transient"

local WARNING_INTERVAL_MS = 60000
local VIEWS_CONTINUE = "; the views continue"
local NO_RETRY = "output to a file that the script opened is lost; the job would retry if the " ..
  'script wrote only to files of the mode "a"'

---@class sediment.job.files
---@field opened sediment.job.opened_files shared with the script's other jobs
---@field known_failures integer those that no longer concern this job
---@field warned_ms table<string, integer> when it has last logged each warning
local Files = {}
Files.__index = Files

---@param opened sediment.job.opened_files
---@return sediment.job.files
function Files.new(opened)
  return setmetatable({ opened = opened, known_failures = opened.failures, warned_ms = {} }, Files)
end

--- Whether output has been lost since the job's last commit.
---@return boolean
function Files:has_failed() return self.opened.failures > self.known_failures end

-- ---- runs ----

function Files:begin_run() self.opened.running[self] = true end

--- The next run repeats this one's output, so a buffer that waits must not hold up any job.
function Files:end_run()
  local opened = self.opened
  opened.running[self] = nil
  if next(opened.running) then
    file_buffers.drop_output_of(opened, self)
  else
    file_buffers.flush_or_drop(opened)
    opened.warning = nil
  end
  self.known_failures = opened.failures
end

-- ---- calls of the script ----

function Files:begin_step()
  local opened = self.opened
  opened.stepping = self
  -- The program may have called io.popen since the last step.
  if not next(opened.callers) then file_buffers.check(opened, "unseen") end
  file_buffers.reopen_deleted(opened)
end

--- Call it between two records. Returns false if the job must wait for disk space, or has lost
--- output, so that further records would only be repeated.
---@return boolean
function Files:make_room() return file_buffers.make_room(self.opened) and not self:has_failed() end

--- Wraps on_record, so that `make_room` precedes each call.
---@param on_record function
---@param on_full_disk function is called instead if there is none
---@return function
function Files:watch_records(on_record, on_full_disk)
  local opened, poll = self.opened, core.poll_streams
  local tracked, backups = opened.tracked, opened.backups
  return function(record, state)
    local needs_check = opened.has_outputs and poll(tracked, backups)
    if needs_check and not self:make_room() then return on_full_disk() end
    return on_record(record, state)
  end
end

--- Call it right after a function of the script has raised an error that is not transient. Even a
--- full disk is then no transient failure: a second call might lack the text that the first has
--- discarded, and a new run would lose `state`.
---@param message string
---@param has_dead_letters boolean the job continues after a record's error
function Files:check_failed_call(message, has_dead_letters)
  local opened, reason = self.opened, core.take_write_errno()
  local is_due_to_write = reason and message:find(reason, 1, true)
  local outcome = "raised"
  if has_dead_letters then outcome = is_due_to_write and "dead letter" or "other dead letter" end
  file_buffers.check(opened, outcome)
  opened.opened_on_full_disk = nil
  if is_due_to_write then file_buffers.check_closed(opened) end
end

-- ---- commits ----

local function warn(self, notify, message)
  local now, warned_ms = core.monotonic_ms(), self.warned_ms[message]
  if warned_ms and now - warned_ms < WARNING_INTERVAL_MS then return end
  self.warned_ms[message] = now
  notify(message, "warning")
end

--- Once output is lost, it fails until the run ends. A failure is transient, unless a new
--- run would empty a file that has committed output.
---@param notify sediment.notify
---@return true?, string?, string?
function Files:flush(notify)
  local opened = self.opened
  file_buffers.flush_or_drop(opened)
  local warning = opened.warning
  opened.warning = nil
  if not self:has_failed() then
    if warning then warn(self, notify, warning) end
    opened:forget_dropped()
    return true
  end
  local failure = assert(opened.last_failure)
  if not opened.truncates then return transient.fail(failure, "io") end
  warn(self, notify, failure) -- An error that contained a wait's message would count as transient.
  return nil, NO_RETRY, "io"
end

--- Flushes the files, and returns their last failure. Call it if the job is about to repeat all
--- that it has done since its last commit.
---@return string?
function Files:forget_failures()
  file_buffers.flush_or_drop(self.opened)
  local failure = self:has_failed() and self.opened.last_failure or nil
  self.known_failures = self.opened.failures
  return failure
end

--- Replaces `flush` in a job with views. Its functions are not called for each record, so its
--- files are no export, and their failure must not hold up the views.
---@param notify sediment.notify
---@return true
function Files:flush_logs(notify)
  local failure = self:forget_failures()
  self.opened:forget_dropped()
  if failure then warn(self, notify, failure .. VIEWS_CONTINUE) end
  return true
end

-- ---- on_batch ----

function Files:begin_call()
  self.opened.callers[self] = true
  self.opened:start_watching()
end

--- Returns the last failure of a write, flush or close in that call.
---@param has_failed boolean the call itself
---@return string?
function Files:end_call(has_failed)
  local opened, failure = self.opened, self:forget_failures()
  opened.callers[self] = nil
  if next(opened.callers) then return failure end
  local may_have_leaked = opened:stop_watching() and opened.has_opened
  -- Retries allocate too little to start a collection, so each would keep a file or a process.
  if may_have_leaked and (has_failed or failure) then collectgarbage() end
  return failure
end

return Files
