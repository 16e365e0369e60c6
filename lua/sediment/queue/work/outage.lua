-- Whether queue:work is retrying. One task that succeeds does not show that the cause of another's
-- failure has passed, so the outage lasts until that task has had its next attempt.
local Retry = require "sediment.scheduler.retry"
local core = require "sediment.core"
local transient = require "sediment.base.transient"

local LONGEST_DELAY_MS = 5000

---@class sediment.queue.outage
---@field retry sediment.retry
---@field store any
---@field failed_ms? integer when a task or its result last failed, by the store's clock
---@field pause_ms integer until its next attempt
---@field has_result? boolean another task has ended since then
local Outage = {}
Outage.__index = Outage

---@param state sediment.queue.state
---@return sediment.queue.outage
function Outage.new(state)
  local retry = Retry.new("queue", function(...) state:warn(...) end, state.store)
  return setmetatable({ retry = retry, store = state.store, pause_ms = 0 }, Outage)
end

--- Notes that a task could not be started, or its result not be written. Returns the pause.
---@param message string
---@param code? string
---@return integer pause_ms
function Outage:fail_result(message, code)
  self.failed_ms, self.pause_ms = core.now(self.store), self.retry:fail(message, code)
  return self.pause_ms
end

--- Notes a transient failure of a task's function. Returns the worker's pause, and a longer delay
--- for the task, which would otherwise keep all others from running. While others end normally,
--- the cause does not affect them, and the pause is short.
---@param message string
---@return integer pause_ms, integer delay_ms
function Outage:fail_task(message)
  local pause_ms = self:fail_result(transient.note(message), "script")
  self.pause_ms = math.min(2 * pause_ms, LONGEST_DELAY_MS)
  if self.has_result then pause_ms = Retry.pause_ms(1) end
  self.has_result = false
  return pause_ms, self.pause_ms
end

-- Whether the last failure was not yet due for its next attempt.
local function is_recent(self, at_ms)
  return self.failed_ms and math.abs(at_ms - self.failed_ms) < self.pause_ms
end

--- Whether new tasks come first now. Otherwise a few postponed ones could take every turn.
---@return boolean
function Outage:prefers_new()
  if not self.failed_ms then return false end
  return not self.has_result or is_recent(self, core.now(self.store))
end

--- Call it when a task has ended without such a failure, or none is running or ready.
---@param task? sediment.task
function Outage:note_result(task)
  if not self.retry.message then return end
  self.has_result = self.has_result or task ~= nil
  if is_recent(self, task and task.lease.granted_ms or core.now(self.store)) then return end
  self.failed_ms, self.has_result = nil, false
  self.retry:succeed()
end

--- Call it when a take has succeeded.
function Outage:note_take()
  if not self.failed_ms then self.retry:succeed() end
end

return Outage
