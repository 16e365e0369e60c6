-- The main loop of the Lua participants, whose name is their first argument. The file `phase` has
-- "busy", "idle" or "check", and a serial number.
local system = require "system"

local program = {}

local NAME = arg[1]
local TIMEOUT_SECONDS = 30 -- The default timeout_ms.
local BURST = 6

io.stdout:setvbuf "line"

function program.read(path)
  local file = io.open(path)
  if not file then return nil end
  local text = file:read "*a"
  file:close()
  return text
end

--- Replaces the file NAME.SUFFIX atomically.
function program.publish(suffix, text)
  local file = assert(io.open(NAME .. ".new", "w"))
  assert(file:write(text))
  assert(file:close())
  assert(os.rename(NAME .. ".new", NAME .. "." .. suffix))
end

--- Returns the result of a call, or nil if it has failed as a disturbance permits: with a transient
--- error, and only after retrying. Raises any other failure.
function program.attempt(what, f, ...)
  local began = system.monotime()
  local result, message, code = f(...)
  if result then return result end
  local seconds = system.monotime() - began
  local report = ("%s failed after %.1f s: %s (%s)"):format(what, seconds, message, tostring(code))
  local is_transient = code == "timeout" or code == "unavailable"
  assert(code == "fenced" or is_transient and seconds > TIMEOUT_SECONDS / 2, report)
  io.stderr:write(report, "\n")
  return nil
end

--- Calls `step(phase, is_new)` until the file NAME.stop exists.
function program.run(step)
  local previous
  while not program.read(NAME .. ".stop") do
    local phase = program.read "phase"
    step(phase:match "%a+", phase ~= previous)
    if phase ~= previous then program.publish("phase", phase) end
    previous = phase
    system.sleep(0.1)
  end
end

--- Calls `write(n)` steadily while busy. A check starts with a few successful writes, so that every
--- participant has new work.
function program.run_writer(write)
  local n = 0
  program.run(function(phase, is_new)
    local missing = phase == "busy" and 1 or phase == "check" and is_new and BURST or 0
    while missing > 0 do
      n = n + 1
      if write(n) or phase == "busy" then missing = missing - 1 end
    end
  end)
end

return program
