-- The host for cqueues. Background work joins the controller of the coroutine that starts it.

---@return sediment.host
return function()
  local cqueues, conditions = require "cqueues", require "cqueues.condition"
  return {
    mode = function()
      return cqueues.running() and coroutine.isyieldable() and "yield" or "block"
    end,
    loop = cqueues.running,
    spawn = function(f) return cqueues.running() ~= nil and cqueues.running():wrap(f) end,
    pause = function() cqueues.poll(0) end,
    wait = function(fd, ms)
      cqueues.poll({ pollfd = fd, events = "r" }, ms / 1000)
      cqueues.cancel(fd) -- The descriptor may be closed next.
    end,
    condition = function()
      local condition = conditions.new()
      return {
        wait = function(_, ms) condition:wait(ms / 1000) end,
        signal = function() condition:signal() end,
      }
    end,
  }
end
