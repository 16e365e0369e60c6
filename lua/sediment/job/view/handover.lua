-- Lets `sediment run` take over a consumer group from a program whose edit has failed.
--
-- A job of store:job keeps running after a failed edit, and so keeps its consumer group. A run of
-- the command may be able to end the failure. That run asks for the group by holding a second lock,
-- the *request lock*. The program's job releases the group when it finds the request lock taken.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"

local handover = {}

local TIMEOUT_MS = 10000
local POLL_MS = 50

-- Opening a checkpoint locks its name. Returns nil if another process or job holds that lock.
local function try_lock(store, name)
  return errors.unless("busy", core.checkpoint_open, store, name)
end

-- The zero byte keeps this lock's name apart from the names of all consumer groups.
local function try_request_lock(options)
  return try_lock(options.store, "\0yield " .. options.group)
end

--- For the program's job. Whether a run of the command is asking for the consumer group. The only
--- way to test a lock is to take it briefly.
---@param options sediment.job.options
---@return boolean
function handover.is_requested(options)
  local lock = try_request_lock(options)
  if not lock then return true end
  lock:close()
  return false
end

-- Whether the group has a failed edit that this run may end. That takes another script or a repair,
-- since the same script would only fail again.
local function may_end_failure(script, options)
  local group = errors.unless("not_found", options.store.group, options.store, options.group)
  local status = group and job_commit.view_status(group.offsets)
  local has_failed_edit = status and status.rejected
  if not has_failed_edit then return false end
  local failed_digest = assert(status).code
  local is_repair = options.from == "earliest"
  return failed_digest ~= script.plan.digest or is_repair
end

--- For the command. Waits for the consumer group's lock, but only until the timeout, and only while
--- this run may end a failed edit. Until the job ends, `options.locks.request` keeps the request
--- lock, and `options.locks.file` keeps the group's lock.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
function handover.request(script, options, host)
  local locks, deadline_ms = options.locks, core.monotonic_ms() + TIMEOUT_MS
  while core.monotonic_ms() < deadline_ms and not host.should_stop() do
    if not may_end_failure(script, options) then return end
    locks.request = locks.request or try_request_lock(options)
    locks.file = locks.file or try_lock(options.store, options.group)
    if locks.file then return end
    core.sleep_ms(POLL_MS)
  end
end

return handover
