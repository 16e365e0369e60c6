-- Tells queue:work that a transaction of a task's function has failed. Lua cannot show whether the
-- function has looked at that result.
local transient = require "sediment.base.transient"

local unchecked_errors = {}

local watched = setmetatable({}, { __mode = "k" }) -- by coroutine: false, or the first message

local function running() return coroutine.running() or unchecked_errors end

--- Whether a failure only reports the outcome of a condition that the program has asked for.
---@param method string
---@param code? string
---@return boolean
function unchecked_errors.is_condition(method, code)
  if code == "not_found" then return method == "expire" end
  if code == "aborted" then return method ~= "return" end -- The function has returned a failure.
  return code == "conflict"
end

---@param message string
function unchecked_errors.note(message)
  local thread = running()
  if watched[thread] == false then watched[thread] = message end
end

--- Returns the first failure, and then as transient.pcall.
---@param f function
---@param ... any
---@return string|false, boolean, any, any, any
function unchecked_errors.call(f, ...)
  local thread = running()
  local outer = watched[thread]
  watched[thread] = false
  local ok, first, second, third = transient.pcall(f, ...)
  local first_failure = watched[thread]
  watched[thread] = outer
  return first_failure, ok, first, second, third
end

return unchecked_errors
