-- Kills or suspends its own process after a number of function calls. Unlike a timer, that is
-- repeatable.
local crash = {}

function crash.after(calls, signal)
  if jit then jit.off() end -- Compiled code runs no hooks.
  debug.sethook(function()
    calls = calls - 1
    if calls == 0 then io.popen(("kill -%s $PPID"):format(signal or "KILL")):close() end
  end, "c")
end

function crash.cancel() debug.sethook() end

--- For the command: starts counting when it first opens a store.
function crash.after_open(calls, signal)
  local sediment = require "sediment"
  local open = sediment.open
  function sediment.open(...)
    sediment.open = open
    crash.after(calls, signal)
    return open(...)
  end
end

return crash
