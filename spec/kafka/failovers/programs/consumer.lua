-- Prints and commits the records of a topic: NAME ADDRESS TOPIC [held]
-- A held consumer joins its group, but takes its assignment only once the file NAME.go exists.
local core = require "sediment.kafka.core"
local program = require "kafka.failovers.programs.program"
local sediment = require "sediment"
local system = require "system"

-- A heartbeat would tell a held consumer that its coordinator has moved.
local HELD_OPTIONS = {
  timeout_ms = 240000,
  options = { ["heartbeat.interval.ms"] = "120000", ["session.timeout.ms"] = "280000" },
}

-- store:consumer polls as soon as it has subscribed, so only a pause within it widens that gap.
-- librdkafka's threads complete the join meanwhile.
local function pause_after_subscribing()
  local new_source = core.source
  function core.source(...)
    core.source = new_source
    local source = assert(new_source(...))
    program.publish("held", "yes")
    while not program.read(arg[1] .. ".go") do system.sleep(0.1) end
    return source
  end
end

local is_held = arg[4] == "held"
local store = assert(sediment.open(arg[2], is_held and HELD_OPTIONS or nil))
if is_held then pause_after_subscribing() end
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
