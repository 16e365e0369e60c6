-- Appends to the local stores that are mirrored to the cluster: NAME TOPIC STORE...
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"

local stores, topics = {}, {}
for i = 3, #arg do
  stores[arg[i]] = assert(sediment.open(arg[i]))
  topics[arg[i]] = assert(stores[arg[i]]:topic(arg[2], { partitions = 3 }))
end

program.run_writer(function(n)
  for name, topic in pairs(topics) do assert(topic:append("k" .. n % 6, name .. ":" .. n)) end
  return true
end)
for _, store in pairs(stores) do assert(store:close()) end
