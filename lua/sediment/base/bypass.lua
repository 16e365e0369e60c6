-- Rejects a write that a transaction's function makes without `tx`. It would survive an abort, and
-- be repeated in every run.
--
-- consumer/claims.lua keeps the open attempt of each coroutine in `life.attempts`, and `life.run`
-- is false or nil while a store has none. An attempt has a `guard` only during its function.
--
-- That function can also reach code that is not its own: a table's on_change during `tx:get`, or
-- the steps of a job. The library calls such code between `suspend` and `resume`. Each suspension
-- begins an epoch, and lifts the guards of earlier epochs in its coroutine. So a transaction that
-- begins later is guarded, even if an error or the host has skipped the `resume`.
local mistakes = require "sediment.base.mistakes"
local usage = require "sediment.base.usage"

local bypass = { epoch = 0 }

local WRITE = "a write to '%s' bypasses the transaction whose function makes it; use a method of "
  .. "tx, such as tx:put or tx:append, or write after the transaction"
local NESTED = "store:transaction was called in the function of another transaction; pass that "
  .. "function's tx instead"

local suspended = setmetatable({}, { __mode = "k" }) -- the epoch, by coroutine

--- The tables that the library writes for its own purposes, as keys.
bypass.exempt = setmetatable({}, { __mode = "k" })

--- Identifies the running coroutine, also the main one of LuaJIT.
---@return thread|true
local function running() return coroutine.running() or true end
bypass.running = running

--- Whether an attempt is of the present request. nginx reuses the coroutine of one that has exited.
---@param attempt sediment.claimant
---@return boolean
function bypass.is_of_request(attempt)
  return not attempt.request_of or attempt.request_of() == attempt.request
end

local function is_guarded(life)
  if not life.run then return false end
  local thread = running()
  local attempt = life.attempts[thread]
  if not (attempt and attempt.guard and bypass.is_of_request(attempt)) then return false end
  return attempt.guard >= (suspended[thread] or 0)
end

--- Raises if the caller is the function of a transaction of that store.
---@param life table
---@param name string of the topic that the caller is about to write
function bypass.check_write(life, name)
  if not is_guarded(life) then return end
  local is_internal = name:sub(1, 2) == "__" -- such as the offsets that a consumer commits
  if not is_internal then usage.raise(mistakes.note(WRITE:format(name))) end
end

--- The same before a transaction begins.
---@param life table
function bypass.check_nesting(life)
  if is_guarded(life) then usage.raise(mistakes.note(NESTED)) end
end

--- Whether the running code was called by the library, in a suspension that began after the epoch.
---@param epoch integer
---@return boolean
function bypass.is_suspended_since(epoch) return (suspended[running()] or 0) > epoch end

--- Lets the running coroutine write, although it may be in a transaction's function.
---@return integer? outer for `resume`
function bypass.suspend()
  local thread = running()
  local outer = suspended[thread]
  bypass.epoch = bypass.epoch + 1
  suspended[thread] = bypass.epoch
  return outer
end

--- Ends a suspension, and returns the further arguments.
---@param outer? integer
---@return any ...
function bypass.resume(outer, ...)
  suspended[running()] = outer
  return ...
end

--- Calls a function during a suspension. It should return its failures, as pcall does.
---@param f function
---@return any ...
function bypass.allow(f, ...) return bypass.resume(bypass.suspend(), f(...)) end

return bypass
