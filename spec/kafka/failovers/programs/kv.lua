-- Reads a kv, and publishes its contents during a check: NAME ADDRESS TOPIC [WRITER [RACK]]
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"

local writer, rack = arg[4], arg[5]
local store = assert(sediment.open(arg[2], { options = { ["client.rack"] = rack } }))
local kv = assert(store:kv(arg[3]))

-- A read raises its failure without a code, so only its duration is checked.
local function attempt_read(f)
  return program.attempt("read", function()
    local ok, result = pcall(f)
    if ok then return result end
    return nil, result, "unavailable"
  end)
end

local function read_last_write()
  local key = program.read(writer .. ".acknowledged")
  local found = key and attempt_read(function() return { kv:get(key) } end)
  if found then assert(found[1], "get misses the acknowledged write of " .. key) end
end

local function contents()
  local lines = {}
  for key, value in kv:pairs() do lines[#lines + 1] = key .. " " .. value .. "\n" end
  return table.concat(lines)
end

program.run(function(phase)
  if phase == "idle" then return end
  if writer then read_last_write() end
  if phase == "check" then program.publish("table", attempt_read(contents) or "") end
end)
assert(store:close())
