-- What jobs, queues, mirrors and following tables do between a failure and their next success:
-- they pause for longer each time, log the failure and the recovery once each, and appear in the
-- metric sediment_retrying.
local core = require "sediment.core"
local transient = require "sediment.base.transient"

---@alias sediment.retry.kind "job"|"queue"|"mirror"|"table"

---@class sediment.retry
---@field kind sediment.retry.kind
---@field log sediment.notify
---@field store? any the local store whose metrics show it
---@field message? string of the last failure, until the work has recovered
---@field code? string
---@field failures integer since the last success
---@field private since integer the checkpoint of base/transient.lua at the last attempt's end
---@field private logged? any identifies the failure that was logged last
---@field private logged_ms? integer when that was
---@field private clock? fun(): integer see `remind`
---@field private life? table of the store that counts it as retrying
---@field private counted_in? any that store
local Retry = {}
Retry.__index = Retry

local REMINDER_MS = 60000

Retry.KINDS = { "job", "queue", "mirror", "table" }
Retry.recovery_message = "resumed"

--- Tests shorten these.
Retry.first_pause_ms, Retry.longest_pause_ms = 100, 3000

---@param kind sediment.retry.kind
---@param log sediment.notify
---@param store? any
---@return sediment.retry
function Retry.new(kind, log, store)
  local self = { kind = kind, log = log, store = store, failures = 0 }
  self.since = transient.checkpoint()
  return setmetatable(self, Retry)
end

--- Makes it log the latest failure once a minute too, for a cause that may change unnoticed.
---@param clock fun(): integer
function Retry:remind(clock) self.clock = clock end

--- Whether a failure of the present attempt can pass by itself.
---@param failure any a message or an error object
---@return boolean
function Retry:is_transient(failure) return transient.is(failure, self.since) end

---@private
function Retry:leave_metric()
  local life, store = self.life, self.counted_in
  if not life then return end
  self.life, self.counted_in, life.on_close[self] = nil, nil, nil
  if not life.closed then core.count_retrying(store, self.kind, false) end
end

---@private
function Retry:enter_metric()
  if self.life then return end
  local is_local, life = pcall(core.life, self.store)
  if not is_local or life.closed then return end
  life.on_close = life.on_close or setmetatable({}, { __mode = "k" })
  life.on_close[self] = Retry.leave_metric
  self.life, self.counted_in = life, self.store
  core.count_retrying(self.store, self.kind, true)
end

--- The pause after that many failures in a row.
---@param failures integer
---@return integer
function Retry.pause_ms(failures)
  local doublings = math.min(failures - 1, 10)
  return math.floor(math.min(Retry.longest_pause_ms, Retry.first_pause_ms * 2 ^ doublings))
end

--- Notes a failure after which the work tries again, and returns the pause until then.
---@param message string
---@param code? string
---@return integer pause_ms
function Retry:fail(message, code)
  -- One cause fails different calls. A lasting failure needs an operator, so each is logged.
  local identity = self:is_transient(message) or code or message
  self.message, self.code, self.failures = message, code, self.failures + 1
  self.since = transient.checkpoint()
  self:enter_metric()
  local now = self.clock and self.clock() or 0
  if identity ~= self.logged or math.abs(now - self.logged_ms) >= REMINDER_MS then
    self.logged, self.logged_ms = identity, now
    self.log(message .. "; retrying")
  end
  return Retry.pause_ms(self.failures)
end

--- Call it when the work stops.
function Retry:clear()
  self.message, self.code, self.logged, self.failures = nil, nil, nil, 0
  self:leave_metric()
end

--- Call it when the work has succeeded.
function Retry:succeed()
  if not self.message then return end
  self:clear()
  self.log(self.recovery_message, "info")
end

return Retry
