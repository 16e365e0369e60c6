local Scheduler = require "sediment.scheduler"

--- Returns the lines that stores without a scheduler log while `f` runs.
return function(f)
  local lines, host = {}, Scheduler.blocking.host
  local before = host.log
  function host.log(line) lines[#lines + 1] = line end
  local ok, raised = pcall(f)
  host.log = before
  if not ok then error(raised, 0) end
  return lines
end
