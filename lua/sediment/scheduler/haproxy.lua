-- The host for HAProxy. Its Lua API cannot watch a descriptor or wake a task, so waiters poll.

---@return sediment.host
return function()
  local haproxy = rawget(_G, "core")
  if type(haproxy) ~= "table" or not haproxy.msleep then
    error("bad argument #2 to 'open' (scheduler: \"haproxy\" works only in HAProxy)", 0)
  end
  local condition = { wait = function(_, ms) haproxy.msleep(ms) end, signal = function() end }
  return {
    mode = function() return coroutine.isyieldable() and "yield" or "block" end,
    condition = function() return condition end,
    spawn = haproxy.register_task,
    pause = haproxy.yield,
    log = haproxy.Warning,
  }
end
