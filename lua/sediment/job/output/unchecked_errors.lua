-- Warns when an exactly-once job continues after a failed write. Lua cannot show whether the script
-- has looked at the result, and one that has must keep working, so this is no error.
local is_condition = require("sediment.transaction.unchecked_errors").is_condition
local transient = require "sediment.base.transient"

local unchecked_errors = {}

local WARNING = "%s failed, and the job continued without it: %s; " ..
  "to stop the job or make a dead letter, assert the call's result"

--- Call it with the failure that a write is about to return. Returns that.
---@param outbox sediment.job.outbox
---@param method string
---@param topic? string
---@param message string
---@param code? string
---@return nil, string, string?
function unchecked_errors.note(outbox, method, topic, message, code)
  if transient.is(message, outbox.since) then outbox.lost_write = outbox.lost_write or message end
  local call = topic and ("%s in topic '%s'"):format(method, topic) or "a " .. method
  local id = ("%s %s"):format(call, tostring(code))
  if not (outbox.is_muted or outbox.reported[id] or is_condition(method, code)) then
    outbox.unchecked = outbox.unchecked or {}
    outbox.unchecked[id] = outbox.unchecked[id] or WARNING:format(call, message)
  end
  return nil, message, code
end

--- Call it once the script's function has returned. A failed record has reported its own error.
---@param outbox sediment.job.outbox
---@param notify sediment.notify
function unchecked_errors.report(outbox, notify)
  for id, warning in pairs(outbox.unchecked or {}) do
    outbox.reported[id] = true
    notify(warning, "warning")
  end
  outbox.unchecked = false
end

return unchecked_errors
