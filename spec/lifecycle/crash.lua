-- Kills or suspends its own process after a number of function calls. Unlike a timer, that is
-- repeatable.
local crash = {}

local sethook, hook = debug.sethook, nil

--- `sediment run` sets a hook of its own for a moment, and then removes all hooks.
local function set_or_restore(...)
  if ... or not hook then return sethook(...) end
  return sethook(hook, "c")
end

function crash.after(calls, signal)
  if jit then jit.off() end -- Compiled code runs no hooks.
  function hook()
    calls = calls - 1
    if calls == 0 then io.popen(("kill -%s $PPID"):format(signal or "KILL")):close() end
  end
  rawset(debug, "sethook", set_or_restore)
  sethook(hook, "c")
end

function crash.cancel()
  hook = nil
  sethook()
end

--- For the command: starts counting when it first opens a store.
function crash.after_open(calls, signal)
  local api = require "sediment.api.local"
  local open = api.open
  function api.open(...)
    api.open = open
    crash.after(calls, signal)
    return open(...)
  end
end

return crash
