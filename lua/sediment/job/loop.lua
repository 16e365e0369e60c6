-- Drives a run of job/runner.lua on the caller's thread, as `sediment run` does.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local runner = require "sediment.job.runner"

local loop = {}

local catch = errors.catch

local RESTART = "restart" -- the code of a transient failure that only a new run gets past

local function fail_by_signal() errors.fail("signal", "ended by a signal") end

-- Without commits a new run would repeat all records, and without its first one it would lose the
-- option `from`.
local function can_restart(run)
  if not run.options.group then return false end
  return not run.from or run.committed.records > 0
end

local function recover(run, message, code)
  local host = run.host
  if not host.will_retry(message) then errors.fail(code, message) end
  local continues = run:recover()
  if not (continues or can_restart(run)) then errors.fail(code, message) end
  host.sleep(host.retry:fail(message, code))
  if not continues then errors.fail(RESTART, message) end
end

-- Returns whether the run continues.
local function step(run)
  local host = run.host
  if not host.retry then return run:step() end
  local continues, message, code = catch(run.step, run)
  if message then
    recover(run, message, code)
  elseif not run.recovers_at then
    host.retry:succeed()
    return continues
  end
  if not host.should_stop() then return true end
  run:abandon()
  fail_by_signal()
end

local function to_end(run)
  repeat
    while step(run) do end
    local must_begin_again = run:finish()
  until not must_begin_again
end

local function open(script, options, host)
  if not host.retry then return runner.open(script, options, host) end
  while not host.should_stop() do
    host.forget_appends()
    local run, message, code = catch(runner.open, script, options, host)
    if run then return run end
    if not host.will_retry(message) then errors.fail(code, message) end
    host.sleep(host.retry:fail(message, code))
  end
  fail_by_signal()
end

local function reopen(script, failed)
  local options = check.copy_with(failed.options, "counts", failed.committed)
  options.from = nil
  local run = open(script, options, failed.host)
  run.recovers_at = failed.counts.records
  return run
end

--- Runs a job to the end of its topics, or until the host stops it.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
---@return sediment.job.counts
function loop.run(script, options, host)
  local run = open(script, options, host)
  while true do
    local _, message, code = catch(run.call_or_close, run, to_end)
    if not message then break end
    if code ~= RESTART then errors.fail(code, message) end
    run = reopen(script, run)
  end
  run:close()
  return run.committed
end

return loop
