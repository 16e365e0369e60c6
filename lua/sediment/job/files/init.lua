-- The rule for a script's files, under store:job and `sediment run` alike.
--
-- Before each commit, a job flushes the files that its script has opened. If that has failed, or
-- any write, flush or close of them, nothing is committed. A failed write also drops the buffered
-- output of earlier records, so the job never continues from that point: it sends its batch again,
-- or starts a new run from its last commit. It stops if that run might empty a file.
local transient = require "sediment.base.transient"

-- Neither message may contain the other, since a failure is transient by its text.
local REPEATED = "%s; nothing is committed"
local STOPPED = '%s; the job cannot resume, since a new run might empty %s, which is open in ' ..
  'the mode "w"; use the mode "a", or on_batch'

--- One job's view of the files, which it shares with the other jobs of its script.
---@class sediment.job.files
---@field opened sediment.job.opened_files
---@field known_failures integer those that no longer concern this job
local Files = {}
Files.__index = Files

---@param opened sediment.job.opened_files
---@return sediment.job.files
function Files.new(opened)
  return setmetatable({ opened = opened, known_failures = opened.failures }, Files)
end

---@return boolean
function Files:has_failed() return self.opened.failures > self.known_failures end

--- Returns why the run must not commit, until `take_failure` is called.
---@return string?
function Files:failure()
  if not self:has_failed() then return nil end
  local failure, truncating = self.opened.last_failure, self.opened:truncating_names()[1]
  if self.opened.last_mistake > self.known_failures then return failure end
  if truncating then return STOPPED:format(failure, truncating) end
  return transient.note(REPEATED:format(failure))
end

---@return true?, string?, "io"?
function Files:flush()
  self.opened:close_dropped_pipes()
  self.opened:flush_all()
  local failure = self:failure()
  if failure then return nil, failure, "io" end
  return true
end

--- Flushes the files, and returns and forgets their last failure. Call it if the job is about to
--- repeat all that it has done since its last commit.
---@return string?
function Files:take_failure()
  self.opened:flush_all()
  local failure = self:has_failed() and self.opened.last_failure or nil
  self.known_failures, self.opened.senders[self] = self.opened.failures, nil
  return failure
end

--- Call it before `on_batch`.
function Files:begin_call() self.opened.senders[self] = true end

--- Call it after `on_batch`. Returns the last failure of a file in that call.
---@param has_failed boolean the call itself
---@return string?
function Files:end_call(has_failed)
  if not has_failed then self.opened:close_dropped_pipes() end
  local failure = self:take_failure()
  if (has_failed or failure) and next(self.opened.entries) then
    -- Retries allocate too little to start a collection, so each would keep a file or a process.
    collectgarbage()
    self:take_failure()
  end
  return failure
end

--- Call it before a new run, if the job has committed records.
function Files:protect() self.opened.truncations:protect(self, self.opened:truncating_names()) end

--- Call it after the job's last run.
function Files:release() self.opened.truncations:release(self) end

--- Gives the host of a job its functions for files.
---@param host sediment.job.host
function Files:serve(host)
  function host.flush_output() return self:flush() end
  function host.output_failure() return self:failure() end
  function host.has_lost_output() return self:has_failed() end
  function host.forget_output() self:take_failure() end
  function host.protect_output() self:protect() end
  function host.offer_pipes(calls) self.opened.callers[calls] = true end
  function host.begin_call() self:begin_call() end
  function host.end_call(has_failed) return self:end_call(has_failed) end
end

return Files
