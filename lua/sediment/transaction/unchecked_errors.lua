-- Tells queue:work that a transaction of a task's function has failed. Lua cannot show whether the
-- function has looked at that result.
local lapses = {}

local watched = setmetatable({}, { __mode = "k" }) -- by coroutine: false, or the first message

local function running() return coroutine.running() or lapses end

--- Whether a failure only reports the outcome of a condition that the program has asked for.
---@param method string
---@param code? string
---@return boolean
function lapses.is_answer(method, code)
  return code == "aborted" or code == "conflict" or method == "expire" and code == "not_found"
end

---@param message string
function lapses.note(message)
  local thread = running()
  if watched[thread] == false then watched[thread] = message end
end

--- Returns the first failure, and then as pcall, with two results of `f`.
---@param f function
---@param argument any
---@return string|false, boolean, any, any
function lapses.call(f, argument)
  local thread = running()
  local outer = watched[thread]
  watched[thread] = false
  local ok, first, second = pcall(f, argument)
  local lapse = watched[thread]
  watched[thread] = outer
  return lapse, ok, first, second
end

return lapses
