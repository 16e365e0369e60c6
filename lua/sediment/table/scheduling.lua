-- Schedules the work of state tables so that it does not block the worker.
local append_async = require "sediment.local.append_async"
local background = require "resty.sediment.background"
local core = require "sediment.core"
local offsets = require "sediment.table.offsets"
local phase = require "resty.sediment.phase"
local request = require "resty.sediment.request"
local steps = require "sediment.table.shared.steps"

local scheduler = { undurable = append_async.undurable }

local SLICE_MS, SLEEP = 3, 0.001
local STEPS_WITHOUT_YIELD = 16
local FOLLOW_MS, RETRY_SECONDS, RECREATE_SECONDS = 1000, 1, 0.1
local PAUSE_MAX_MS = 500

local deferred = {} -- state -> true, or the coroutine that is working on it
local lagging = {} -- state -> true while the background does work that a caller had to give up
local slice_began = 0

local function is_open(state)
  return not (state.closed or state.life.closed or ngx.worker.exiting())
end

local function log_failure(state, message)
  ngx.log(ngx.ERR, "sediment: cannot update the table ", state.name, ": ", message)
end

---@return boolean
function scheduler.may_block() return not phase.can_yield() end

---@return boolean
function scheduler.can_wait() return phase.can_yield() or phase.can_block() end

---@param call string
---@param level? integer
function scheduler.check_can_wait(call, level) phase.to_wait(call, level or 2) end

--- Notes which request a job of an in-memory table belongs to.
---@param job table
function scheduler.begin(job) job.request = phase.can_yield() and request.current() end

--- nginx drops the coroutines of an aborted request, or a killed light thread, without notice.
---@param job table
---@return boolean
function scheduler.is_abandoned(job)
  if not job.request then return false end
  if not request.has_thread(job.request, job.thread) then return true end
  local now = core.monotonic_ms()
  if job.pauses ~= job.seen_pauses then job.seen_pauses, job.seen_ms = job.pauses, now end
  return job.pauses % 2 == 1 and now - job.seen_ms >= PAUSE_MAX_MS
end

---@param state table
---@param status integer
---@param count integer
---@return boolean resumes
function scheduler.pause(state, status, count)
  if not phase.can_yield() then
    if phase.can_block() then return true end
    if count >= STEPS_WITHOUT_YIELD then lagging[state] = true end
    return not lagging[state]
  end
  if status == steps.LOCKED or core.monotonic_ms() - slice_began >= SLICE_MS then
    ngx.sleep(SLEEP)
    slice_began = core.monotonic_ms()
  end
  return not (ngx.worker.exiting() and deferred[state] == coroutine.running())
end

local function finish(state)
  deferred[state] = coroutine.running()
  local ok, result, message = pcall(state.catch_up, state, true)
  deferred[state], lagging[state] = nil, nil
  if not (ok and result) and is_open(state) then log_failure(state, message or tostring(result)) end
end

---@param state table a shared table
---@return true
function scheduler.defer(state)
  if not deferred[state] then
    deferred[state] = true
    background.start(finish, state)
  end
  return true
end

-- Retention wakes nobody, so the table is also updated after each timeout.
local function poll(state)
  local changes, message, code = state:wait(FOLLOW_MS)
  if changes == 0 and is_open(state) then changes, message, code = state:update() end
  -- A local handle stays with the deleted topic. That of a cluster goes by the name.
  local topic = code == "unknown_topic" and state.is_local and state.store:topic(state.name)
  if not topic then return changes, message, code end
  changes, message, code = state.switch_topic(state, topic)
  if not (changes and is_open(state)) then return nil, message, code end
  state.writer.plain = topic
  offsets.invalidate(state.returned)
  return state:update()
end

local function follow(state)
  local logged
  while is_open(state) do
    local ok, result, message, code = pcall(poll, state)
    if not ok then message = tostring(result) end
    if message and message ~= logged and is_open(state) then log_failure(state, message) end
    logged = message
    local is_missing = code == "unknown_topic" and state.is_local
    ngx.sleep(is_missing and RECREATE_SECONDS or message and RETRY_SECONDS or SLEEP)
  end
end

--- Keeps a table current until it is closed.
---@param state table
function scheduler.follow(state) background.start(follow, state) end

return scheduler
