-- Drives a run of job/runner.lua on the caller's thread, as `sediment run` does.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local runner = require "sediment.job.runner"

local loop = {}

local must, catch = errors.must, errors.catch

local RESTART = "restart" -- the code of a transient failure that only a new run gets past

-- Without commits a new run would repeat all records, and without its first one it would lose the
-- option `from`.
local function can_restart(run)
  local options = run.options
  if not options.group then return false end
  return not run.committer.from or run.committed.records > 0
end

local function recover(run, message, code)
  local host = run.host
  if not host.will_retry(message) then errors.fail(code, message) end
  local continues = run:recover()
  if not (continues or can_restart(run)) then errors.fail(code, message) end
  host.sleep(host.retry:fail(message, code))
  if not continues then errors.fail(RESTART, message) end
end

local function step(run)
  local host = run.host
  local continues, message, code = run:step()
  if not host.retry then return must(continues, message, code) end
  if message then
    recover(run, message, code)
  elseif not run.recovers_at then
    host.retry:succeed()
    return continues
  end
  if not host.should_stop() then return true end
  run:abandon()
  return errors.fail("signal", "ended by a signal")
end

local function to_end(run)
  repeat until not step(run) and not must(run:finish())
  return true
end

---@return sediment.job.run?, string?, string?
local function open(script, options, host)
  if not host.retry then return runner.open(script, options, host) end
  while not host.should_stop() do
    host.forget_appends()
    local run, message, code = runner.open(script, options, host)
    if run or not host.will_retry(message) then return run, message, code end
    host.sleep(host.retry:fail(message, code))
  end
  return nil, "ended by a signal", "signal"
end

local function reopen(script, failed)
  local options = check.copy_with(failed.options, "counts", failed.committed)
  options.from = nil
  local run, message, code = open(script, options, failed.host)
  if run then run.recovers_at = failed.counts.records end
  return run, message, code
end

--- Runs a job to the end of its topics, or until the host stops it.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
---@return table? counts, string? message, string? code
function loop.run(script, options, host)
  local run, message, code = open(script, options, host)
  while run do
    local done
    done, message, code = run:close_unless_done(pcall(catch, to_end, run))
    if done then done, message, code = run:close() end
    if done then return run.committed end
    if code ~= RESTART then break end
    run, message, code = reopen(script, run)
  end
  return nil, message, code
end

return loop
