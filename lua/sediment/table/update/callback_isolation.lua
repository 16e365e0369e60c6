-- Moves a table's callbacks out of background work that never ends, where nginx would not free what
-- they allocate (Scheduler:isolate). The holder of the lock lends it to the new coroutine.
local Scheduler = require "sediment.scheduler"
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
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
  local is_isolated = update.renew_ms ~= nil
  if is_isolated then return false end
  return tbl.has_callbacks and tbl.scheduler:is_lasting()
end

--- Whether a function that was given to `run` should return MORE.
---@param update table
---@return boolean
function isolation.is_due(update)
  return update.renew_ms ~= nil and core.monotonic_ms() >= update.renew_ms
end

local function run_once(update, f, a, b, c)
  local tbl, thread, request = update.tbl, update.thread, update.request
  local ok, result
  local function call()
    if backend.is_closed(tbl) then update.is_over = true end
    if update.is_over then return end
    lock.claim(update)
    update.renew_ms = core.monotonic_ms() + Scheduler.RENEW_MS
    ok, result = pcall(f, update, a, b, c)
  end
  local function call_and_hand_back()
    call()
    update.thread, update.request = thread, request
  end
  local _, _, failure = tbl.scheduler:isolate(call_and_hand_back, true)
  if failure == "busy" then call() end -- Using more memory is better than falling behind.
  update.renew_ms = nil
  if failure == "script" then
    update.is_over = true
    error(EXITED, 0)
  end
  if ok == false then error(result, 0) end
  lock.check(update)
  if not ok then failures.fail("busy", lock.TAKEN) end -- The host has not run it.
  return result
end

--- Returns the first result of `f(update, a, b, c)`.
---@param update table
---@param f function
---@return any
function isolation.run(update, f, a, b, c)
  if not isolation.is_needed(update) then return (f(update, a, b, c)) end
  local result
  repeat result = run_once(update, f, a, b, c) until result ~= isolation.MORE
  return result
end

return isolation
