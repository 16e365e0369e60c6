-- The text of a failure, for a dead letter or the log.
local unicode = require "sediment.base.unicode"

local LOGGED_MAX = 300

--- A function can raise any value, even one whose __tostring fails.
---@param value any
---@param is_for_log? boolean
---@return string
return function(value, is_for_log)
  local message = type(value) == "table" and not getmetatable(value) and value.message
  local ok, text = pcall(tostring, type(message) == "string" and message or value)
  text = ok and type(text) == "string" and text or type(value)
  if not is_for_log then return text end
  return (unicode.abbreviate(text, LOGGED_MAX):gsub("%c", " "))
end
