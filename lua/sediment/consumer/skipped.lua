-- Logs the records that a consumer skips because they were deleted before it read them.
local check = require "sediment.base.check"

local skipped = {}

local DELETED = "sediment: warning: %s-%d: offsets %.0f to %.0f were deleted before %s read them; "
  .. "it continues at %s"

--- A job sets `reports_skipped` in its consumer's backend, since it has a warning of its own.
---@param backend table
---@param topic string
---@param p integer
---@param from integer the first deleted offset
---@param log_start integer
function skipped.log(backend, topic, p, from, log_start)
  backend.has_skipped = true
  if backend.reports_skipped then return end
  local reader = backend.group and "group " .. check.shown(backend.group) or "a consumer"
  local place = backend.reset == "latest" and "the log end" or "the log start"
  local line = DELETED:format(topic, p, from, log_start - 1, reader, place)
  pcall(backend.scheduler.log, backend.scheduler, line) -- The poll's result must not depend on it.
end

return skipped
