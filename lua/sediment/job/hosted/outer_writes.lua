-- A script that is part of a program has the program's topics and tables in scope, and its writes
-- through those bypass an exactly-once commit. A local store notes such a write if it is made in
-- the coroutine in which the script is running, and the job then warns once.
local core = require "sediment.core"

local watch_writes = core.watch_writes

local WARNING = "topic '%s' has changed while the script was running, because that has " ..
  "written through the program's own handle; exactly_once covers only what the script opens " ..
  "through the store that init gets"

--- Watches `on_record` and `on_close`.
---@param run sediment.job.run
return function(run)
  if not (run.output and run.source.is_local) or run.views then return end
  local store, has_warned = run.options.store, false
  local function watched(call) -- It must not raise.
    return function(...)
      if has_warned then return call(...) end
      watch_writes(store, true)
      local first, second = call(...)
      local topic = watch_writes(store, false)
      if topic then
        has_warned = true
        run.notify(WARNING:format(topic), "warning")
      end
      return first, second
    end
  end
  local windows = run.output.windows
  run.call, windows.try = watched(run.call), watched(windows.try)
end
