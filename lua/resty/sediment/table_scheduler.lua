-- Schedules the work of state tables so that it does not block the worker.
local append_async = require "sediment.append_async"
local background = require "resty.sediment.background"
local core = require "sediment.core"
local phase = require "resty.sediment.phase"
local steps = require "sediment.table.shared.steps"

local scheduler = { undurable = append_async.undurable }

local SLICE_MS, SLEEP = 3, 0.001
local STEPS_WITHOUT_YIELD = 16
local FOLLOW_MS, RETRY_SECONDS = 1000, 1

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
function scheduler.check_can_wait(call) phase.to_wait(call, 2) end

---@param state table
---@param status integer
---@param count integer
---@return boolean resumes
function scheduler.pause(state, status, count)
  if not phase.can_yield() then
    if phase.can_block() and not state.opening then return true end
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
  if changes == 0 and is_open(state) then return state:update() end
  return changes, message, code
end

local function follow(state)
  local logged
  while is_open(state) do
    local ok, result, message, code = pcall(poll, state)
    if not ok then message = tostring(result) end
    if message and message ~= logged and is_open(state) then log_failure(state, message) end
    -- A local topic of the same name would be another topic.
    if code == "unknown_topic" and state.log == core then return end
    logged = message
    ngx.sleep(message and RETRY_SECONDS or SLEEP)
  end
end

--- Keeps a table current until it is closed.
---@param state table
function scheduler.follow(state) background.start(follow, state) end

return scheduler
