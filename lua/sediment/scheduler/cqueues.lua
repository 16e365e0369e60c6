-- The host for cqueues. Background work joins the controller of the coroutine that starts it.
local unyielding = require "sediment.scheduler.unyielding"

local NESTED = "it would block cqueues, which a nested coroutine cannot yield to"

---@return sediment.host
return function()
  local cqueues, conditions = require "cqueues", require "cqueues.condition"
  return {
    mode = function(call)
      local controller, is_its_own = cqueues.running()
      if controller and not is_its_own then return unyielding(call, NESTED) end
      return controller and coroutine.isyieldable() and "yield" or "block"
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
