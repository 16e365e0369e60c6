-- Runs one operation in the working directory, and writes its CPU time in milliseconds and the
-- process's peak memory in kB to the file `result`.
--     lua bench/scale/measure.lua INDEX
local sediment = require "sediment"

local operation = dofile((arg[0]:gsub("measure%.lua$", "operations.lua")))[tonumber(arg[1])]
local world, run = {}, operation[3]
if not run then
  local words = {}
  for word in operation[1]:gmatch "%S+" do words[#words + 1] = word end
  run = function(_) return require "sediment.command"(words) == 0 end
elseif not operation.closed then
  world.store = assert(sediment.open("store", { background = false }))
  world.topic = assert(world.store:topic "t")
end
if operation.setup then operation.setup(world) end

local began = os.clock()
assert(run(world))
local ms = (os.clock() - began) * 1000
local peak = assert(io.open "/proc/self/status"):read("*a"):match "VmHWM:%s*(%d+)"
local result = assert(io.open("result", "w"))
result:write(ms, " ", peak)
result:close()
if world.mirror then world.mirror:close() end
if world.store then world.store:close() end
