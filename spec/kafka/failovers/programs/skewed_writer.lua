-- Writes to two of a topic's three partitions: NAME ADDRESS TOPIC
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"

local store = assert(sediment.open(arg[2]))
local topic = assert(store:topic(arg[3]))

program.run_writer(function(n)
  return program.attempt("append", topic.append, topic, "k" .. n % 2, "v", { partition = n % 2 })
end)
assert(store:close())
