-- A hosted job keeps running after a failed edit, but yields its group to a run of the command that
-- may end the failure. That run asks for the group by holding a lock until it ends.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"

local handover = {}

local PATIENCE_MS, POLL_MS = 10000, 50

local function try_lock(options)
  return errors.unless("busy", core.checkpoint_open, options.store, "\0yield " .. options.group)
end

---@param options sediment.job.options
---@return boolean
function handover.is_requested(options)
  local lock = try_lock(options)
  if lock then lock:close() end
  return not lock
end

--- Returns once the group is free, or will not be yielded. `runner.unlock` ends the request.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
function handover.request(script, options, host)
  local store, locks, until_ms = options.store, options.locks, core.monotonic_ms() + PATIENCE_MS
  while core.monotonic_ms() < until_ms and not host.should_stop() do
    local group = errors.unless("not_found", store.group, store, options.group)
    local status = group and job_commit.view_status(group.offsets)
    if not (status and status.rejected) then return end
    if status.code == script.plan.code and options.from ~= "earliest" then return end
    locks.request = locks.request or try_lock(options)
    locks.file = locks.file or errors.unless("busy", core.checkpoint_open, store, options.group)
    if locks.file then return end
    core.sleep_ms(POLL_MS)
  end
end

return handover
