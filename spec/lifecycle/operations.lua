-- Loads every file in operations/. Each returns a table with these optional fields:
--
--   steps   By name: `weight`, `draw(random)`, which returns the arguments, and `run(world, step)`,
--           which makes the calls and checks them. Shrinking removes steps and arguments, so `run`
--           needs a default for each argument, and returns "skipped" if the step does not apply.
--           `disturbs` marks a step after which warnings are expected. With `catches_up`, the step
--           runs background work to its end, and `heal` repeats it.
--   remote  By name: `function(worker, arguments)`, which `world:call` runs in a worker process.
local lfs = require "lfs"

local operations = { steps = {}, remote = {} }

local directory = debug.getinfo(1, "S").source:match "^@(.*)%.lua$"
for file in lfs.dir(directory) do
  local module = file:match "^(.*)%.lua$"
  local defined = module and require("lifecycle.operations." .. module) or {}
  for part, all in pairs(operations) do
    for name, definition in pairs(defined[part] or {}) do
      assert(not all[name], name .. " is defined twice")
      all[name] = definition
    end
  end
end

return operations
