-- Runs `sediment load` on the table "t" of the store of commands.begin.
local assert = require "luassert"
local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

local loads = { file = "f.csv" }

local directory, store

---@return sediment.store
---@return string directory
function loads.begin()
  directory, store = commands.begin()
  loads.file = "f.csv"
  return store, directory
end

--- Runs another command on the store, and returns its stdout.
function loads.command(command, ...)
  return (support.succeeded(scripts.sediment(directory, command, "--store=store", ...)))
end

--- Returns stdout, stderr and the exit status.
function loads.run(text, ...)
  commands.write(text, loads.file)
  return scripts.sediment(directory, "load", "t", loads.file, "--store=store", ...)
end

--- Returns the summary of a load that succeeds.
function loads.ok(...) return (support.succeeded(loads.run(...))) end

--- The table's values in the order of their keys, separated by spaces.
function loads.rows()
  local values = {}
  for _, value in assert(store:kv("t", { format = "string", key_format = "string" })):range() do
    values[#values + 1] = value
  end
  return table.concat(values, " ")
end

local function log_end()
  local topic = store:topic "t"
  return topic and topic:latest() or "no topic"
end

--- Checks that a load fails with this plain text, and neither creates nor changes the table.
function loads.refuses(expected, ...)
  local before, _, said, status = log_end(), loads.run(...)
  assert.matches(expected, said, 1, true)
  assert.matches("nothing was changed", said)
  assert.same({ 1, before }, { status, log_end() })
end

function loads.drop() assert(store:delete_topic "t") end

return loads
