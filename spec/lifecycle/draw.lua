-- The arguments that many steps share.
local draw = {}

draw.KEYS = { "k1", "k2", "k3", "k4", "k5", "k6" }
draw.TOPICS = { "a", "b" }
draw.DEFAULTS = { topic = "a", key = "k1", process = 1, table = "memory" }

--- Processes 1 and 2 use the simulated clock. Process 3 and the command use the system's.
draw.SYSTEM_CLOCK = 3

function draw.topic(r) return r:sometimes("second topic", 0.3, "b") end

function draw.key(r) return r:among("key", draw.KEYS) end

function draw.process(r)
  return r:sometimes("system clock", 0.2, draw.SYSTEM_CLOCK) or r:int(1, 2)
end

--- The number of function calls, up to 2^bits, after which the process is killed.
function draw.crash(r, bits) return r:sometimes("crash", 0.25, r:magnitude(bits)) end

--- Adds a topic and an interruption to a step that uses world:start_reader.
function draw.reader(r, step)
  step.topic, step.crash = draw.topic(r), draw.crash(r, 15)
  step.suspend = step.crash and r:chance(0.3) or nil
  return step
end

--- Adds a topic, a key and a process to a step.
function draw.keyed(r, step)
  step.topic, step.key, step.process = draw.topic(r), draw.key(r), draw.process(r)
  return step
end

return draw
