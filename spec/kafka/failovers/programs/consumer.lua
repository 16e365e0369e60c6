-- Prints and commits the records of a topic: NAME ADDRESS TOPIC
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"

local store = assert(sediment.open(arg[2]))
local consumer = assert(store:consumer { group = arg[3] .. "-" .. arg[1], topics = { arg[3] } })
local is_committed = true

program.run(function()
  local records = program.attempt("poll", consumer.poll, consumer, { timeout_ms = 300 })
  for _, record in ipairs(records or {}) do
    io.write(("%d %d %s\n"):format(record.partition, record.offset, record.value))
    is_committed = false
  end
  is_committed = is_committed or program.attempt("commit", consumer.commit, consumer)
end)
assert(store:close())
