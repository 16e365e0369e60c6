-- Generates, runs and shrinks histories.
local Random = require "lifecycle.random"
local World = require "lifecycle.world"
local operations = require "lifecycle.operations"
local script = require "lifecycle.script"

local history = {}

local STEPS = 60

--- Returns the steps of a seed. Each history uses a random subset of the operations,
--- and ends with the step `heal`.
--- `without` is a set of operations to omit.
function history.generate(seed, without)
  local r, urn = Random.new(seed), {}
  local share = r:pick { 0.15, 0.3, 0.5, 0.9 }
  for _, name in ipairs(script.sorted_keys(operations.steps)) do
    local operation = operations.steps[name]
    if operation.always or r:chance(share) then
      for _ = 1, operation.weight do urn[#urn + 1] = name end
    end
  end
  local steps = {}
  for i = 1, STEPS do
    local name = i <= 2 and "create" or r:pick(urn)
    local step = operations.steps[name].draw(r)
    step.op = name
    if i <= 2 then step.topic = i == 2 and "b" or nil end
    steps[#steps + 1] = not (without or {})[name] and step or nil
  end
  steps[#steps + 1] = not (without or {}).heal and { op = "heal" } or nil
  return steps
end

local function with_traceback(err)
  return type(err) == "table" and err or debug.traceback(tostring(err), 2)
end

--- Returns nil, or the first fault: its `kind`, `message` and `step`. The options are World.new's.
function history.run(steps, options)
  local world, at = World.new(options), 0
  local ok, err = xpcall(function()
    for i, step in ipairs(steps) do
      at = i
      world:perform(step)
    end
  end, with_traceback)
  world:close()
  if ok then return nil end
  if type(err) == "string" then error(err .. "\nin this script:\n" .. script.format(steps), 0) end
  err.step = at
  if world.inner then
    err.message = ("%s (within %s: %s)"):format(err.message, steps[at].op, world.inner)
  end
  return err
end

--- Returns the shortest script that it finds with the same kind of fault, and that fault.
function history.shrink(steps, fault, options)
  local quick, prefix = { tree = options.tree, patience = 0.3 }, {}
  for i = 1, fault.step do prefix[i] = steps[i] end
  local shrunk = script.shrink(prefix, function(candidate)
    -- A step may raise an error without one of its arguments, which must not hide the fault.
    local ok, found = pcall(history.run, candidate, quick)
    if not (ok and found) or found.kind ~= fault.kind then return false end
    fault = found
    return true
  end)
  return shrunk, fault
end

--- The text of a failure, which is also a script that can be replayed.
function history.report(seed, steps, fault)
  local message = fault.message:gsub("%s+$", ""):gsub("\n", "\n# ")
  return ("# seed %s: %s\n%s"):format(seed, message, script.format(steps))
end

return history
