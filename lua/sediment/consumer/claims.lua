-- What a transaction's function has polled belongs to it until it commits.
--
-- A host can drop that function's coroutine without notice. So whoever uses the consumer next takes
-- the records back, and the transaction, if it is still alive, runs again.
local claims = {}

--- An attempt that can hold claims.
---@class sediment.claimant
---@field release fun(self) rewinds its consumers, and keeps it from committing
---@field thread any
---@field request any
---@field request_of fun()|false

local WEAK = { __mode = "kv" }

--- Makes the attempt that of the running coroutine.
---@param life table
---@param attempt any
---@param scheduler? sediment.scheduler
function claims.enter(life, attempt, scheduler)
  local thread, request_of = coroutine.running() or true, scheduler and scheduler.host.request
  life.attempts = life.attempts or setmetatable({}, WEAK)
  life.attempts[thread], attempt.thread = attempt, thread
  -- nginx reuses the coroutine of a request that has exited.
  attempt.request_of, attempt.request = request_of or false, request_of and request_of() or false
end

---@param life table
---@param attempt any
function claims.leave(life, attempt)
  local thread = attempt.thread
  if thread and life.attempts[thread] == attempt then life.attempts[thread] = nil end
  attempt.thread, attempt.request = false, false
end

---@param life table
---@return sediment.claimant?
local function current(life)
  local attempt = life.attempts and life.attempts[coroutine.running() or true]
  if attempt and attempt.request_of and attempt.request_of() ~= attempt.request then return nil end
  return attempt
end

--- Call it before a consumer polls, seeks or commits.
---@param life table
---@param backend table
function claims.settle(life, backend)
  local holder = backend.claim
  if holder and holder ~= current(life) then holder:release() end
end

--- Call it once a poll has taken records. Returns the attempt that must note them, if there is one,
--- and another one that has polled meanwhile.
---@param life table
---@param backend table
---@return any attempt, sediment.claimant? rival
function claims.take(life, backend)
  local attempt, holder = current(life), backend.claim
  backend.claim = attempt or holder
  return attempt, holder ~= attempt and holder or nil
end

return claims
