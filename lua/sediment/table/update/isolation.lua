-- Moves a table's callbacks out of background work that never ends, where nginx would not free what
-- they allocate (Scheduler:isolate). The holder of the turn lends it to the new coroutine.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local lock = require "sediment.table.update.lock"

local isolation = {}

--- What a function returns to be called again in a new coroutine.
isolation.MORE = {}

local EXITED = "ngx.exit was called in a table's callback; remove the call and reload"

--- Whether `run` would move a function.
---@param update table
---@return boolean
function isolation.is_needed(update)
  local tbl = update.tbl
  return tbl.has_callbacks and not update.renew_ms and tbl.scheduler:is_lasting()
end

--- Whether a function that was given to `run` should return MORE.
---@param update table
---@return boolean
function isolation.is_due(update)
  return update.renew_ms ~= nil and core.monotonic_ms() >= update.renew_ms
end

local function run_once(update, f, a, b, c)
  local ok, result, message, code = true, nil, lock.TAKEN, "busy" ---@type boolean, any, any, any
  local function call()
    if update.tbl.closed or update.tbl.life.closed then update.is_over = true end
    if update.is_over then return end
    lock.claim(update)
    update.renew_ms = core.monotonic_ms() + Scheduler.RENEW_MS
    ok, result, message, code = pcall(f, update, a, b, c)
  end
  local thread, request = update.thread, update.request
  local function call_and_hand_back()
    call()
    update.thread, update.request = thread, request
  end
  local _, _, failure = update.tbl.scheduler:isolate(call_and_hand_back, true)
  if failure == "busy" then call() end -- Using more memory is better than falling behind.
  update.renew_ms = nil
  if failure == "script" then
    update.is_over = true
    error(EXITED, 0)
  end
  if not ok then error(result, 0) end
  return result, message, code
end

--- Returns three results of `f(update, a, b, c)`, or `busy` if the job has ended before its call.
---@param update table
---@param f function
---@return any, any, any
function isolation.run(update, f, a, b, c)
  if not isolation.is_needed(update) then return f(update, a, b, c) end
  local result, message, code
  repeat result, message, code = run_once(update, f, a, b, c) until result ~= isolation.MORE
  return result, message, code
end

return isolation
