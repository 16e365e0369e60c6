-- How a topic that declares the format json takes a Lua string. The string must be the text of an
-- object or an array, and is stored unchanged. So a program that encodes its own values writes the
-- same bytes as without the declaration, and "12345" never becomes a number.
local core = require "sediment.core"
local format = require "sediment.format"

local AMBIGUOUS = "the topic has the format json, so a string must be the text of an object or "
  .. 'an array; pass format = "json" to store it as a JSON string, or format = "string" to store '
  .. "its bytes"

local find, type = string.find, type

-- A quick test without decoding. It declines an escape, which may be half of a surrogate pair.
local function is_plain_json(text)
  if find(text, "\\u", 1, true) then return false end
  return core.json_scan(text, 1) == #text + 1 and core.is_utf8(text)
end

--- Adds that rule to an encoder. Both functions raise what they cannot convert.
---@param encode fun(value: any): string
---@return fun(value: any): string
return function(encode)
  local check_text = format.new("value", "json").encode --[[@as function]]
  return function(value)
    if type(value) ~= "string" then return encode(value) end
    if not find(value, "^%s*[[{]") then error(AMBIGUOUS, 0) end
    if is_plain_json(value) then return value end
    local text, problem = check_text(value)
    return text or error(problem, 0)
  end
end
