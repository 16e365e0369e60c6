-- Warns if `on_record` reports a failure by its results, as the function of a queue may.
local check = require "sediment.base.check"
local unicode = require "sediment.base.unicode"

local returned_failures = {}

local MESSAGE_SHOWN = 512 -- bytes
local RETURNED = "on_record has returned a failure, but the record counts as handled; " ..
  "raise an error to stop the job or to make a dead letter: %s"

--- Returns the script with another `on_record`.
---@param script table
---@param options sediment.job.options they remember the warning for later runs
---@param notify sediment.notify
---@return table
function returned_failures.watch(script, options, notify)
  local on_record = script.on_record
  local function checking(record, state)
    local result, message = on_record(record, state)
    if result or message == nil or options.has_returned_failure then return end
    options.has_returned_failure = true
    local text = type(message) == "string" and message or check.shown(message)
    notify(RETURNED:format((unicode.abbreviate(text, MESSAGE_SHOWN):gsub("%c", " "))), "warning")
  end
  return setmetatable({ on_record = checking }, { __index = script })
end

return returned_failures
