-- Whether queue:work is retrying. One task that succeeds does not show that the cause of another's
-- failure has passed, so the outage lasts until that task has had its next attempt.
local Retry = require "sediment.scheduler.retry"
local core = require "sediment.core"
local transient = require "sediment.base.transient"

---@class sediment.queue.outage
---@field retry sediment.retry
---@field store any
---@field failed_ms? integer when a task or its result last failed, by the store's clock
---@field pause_ms integer until its next attempt
local Outage = {}
Outage.__index = Outage

---@param state sediment.queue.state
---@return sediment.queue.outage
function Outage.new(state)
  local retry = Retry.new("queue", function(message) state:warn(message) end, state.store)
  return setmetatable({ retry = retry, store = state.store, pause_ms = 0 }, Outage)
end

--- Notes that the result of a task could not be written, and returns the pause.
---@param message string
---@param code? string
---@return integer pause_ms
function Outage:fail_result(message, code)
  self.failed_ms, self.pause_ms = core.now(self.store), self.retry:fail(message, code)
  return self.pause_ms
end

--- Notes a transient failure of a task's function, and returns the pause for that task.
---@param message string
---@return integer pause_ms
function Outage:fail_task(message) return self:fail_result(transient.note(message), "script") end

--- Call it when a task has ended without such a failure, or none is running or ready.
function Outage:note_result()
  if not self.retry.message then return end
  if self.failed_ms and math.abs(core.now(self.store) - self.failed_ms) < self.pause_ms then
    return
  end
  self.failed_ms = nil
  self.retry:succeed()
end

--- Call it when a take has succeeded.
function Outage:note_take()
  if not self.failed_ms then self.retry:succeed() end
end

return Outage
