-- Tells whether another request is still running. nginx offers no call for that, but it keeps
-- each request's ngx.ctx in a registry table until the request ends, however it ends.
local phase = require "resty.sediment.phase"

local request = {}

---@return table|false request false where nothing can be aborted
function request.current() return phase.can_yield() and ngx.ctx end

---@param other table
---@param thread thread one that has run in that request
---@return boolean
function request.has_thread(other, thread)
  -- coroutine.status knows only the threads of the current request.
  if phase.can_yield() and other == ngx.ctx then return coroutine.status(thread) ~= "dead" end
  local contexts = debug.getregistry().ngx_lua_ctx_tables
  if not contexts then return true end
  for _, context in pairs(contexts) do
    if context == other then return true end
  end
  return false
end

return request
