-- Writes to the cluster, and prints what is acknowledged: NAME ADDRESS EVENTS SETTINGS
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"

local store = assert(sediment.open(arg[2]))
local events, settings = assert(store:topic(arg[3])), assert(store:kv(arg[4]))

-- Most keys are written once, so that no later value can hide a skipped record.
local function write_setting(n)
  if n % 10 == 0 then return program.attempt("delete", settings.delete, settings, "changing") end
  if n % 5 == 0 then return program.attempt("put", settings.put, settings, "changing", "v" .. n) end
  if not program.attempt("put", settings.put, settings, "s" .. n, "v") then return false end
  io.write("put s" .. n .. "\n")
  program.publish("acknowledged", "s" .. n)
  return true
end

program.run_writer(function(n)
  local value = "direct:" .. n
  local offset = program.attempt("append", events.append, events, "k" .. n % 6, value)
  if offset then io.write("append " .. value .. "\n") end
  return write_setting(n) and offset
end)
assert(store:close())
