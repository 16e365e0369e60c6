-- The levels of logged messages. "info" is for progress and summaries, and a failure has no level.
local levels = {}

---@alias sediment.level "warning"|"info"
--- `code` identifies a kind of warning, so that a host can withdraw it.
---@alias sediment.notify fun(message: string, level?: sediment.level, code?: string)
---@alias sediment.notice { message: string, level?: sediment.level }

--- Returns the message as it is printed.
---@param message string
---@param level? sediment.level
---@return string
function levels.text(message, level)
  return level == "warning" and "warning: " .. message or message
end

return levels
