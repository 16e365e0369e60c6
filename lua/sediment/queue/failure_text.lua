-- The text of a failure, for a dead letter or the log.
local unicode = require "sediment.base.unicode"

local failure_text = {}

local BRIEF_MAX = 275 -- With the size of a longer text, it has at most 300 bytes.

--- A function can raise any value, even one whose __tostring fails.
---@param value any
---@return string
function failure_text.full(value)
  local is_plain_table = type(value) == "table" and not getmetatable(value)
  if is_plain_table and type(value.message) == "string" then return value.message end
  local ok, text = pcall(tostring, value)
  if ok and type(text) == "string" then return text end
  return (type(value))
end

--- The same as one short line.
---@param value any
---@return string
function failure_text.brief(value)
  return (unicode.abbreviate(failure_text.full(value), BRIEF_MAX):gsub("%c", " "))
end

return failure_text
