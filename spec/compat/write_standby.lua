-- Writes a table and a topic of events with their mirrors' targets, for standby_spec.lua. The topic
-- of events was recreated, and its mirror waits for a snapshot.
--     lua write_standby.lua DIRECTORY
local sediment = require "sediment"

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(sediment.open(arg[1] .. "/store", options))
local standby = assert(sediment.open(arg[1] .. "/standby", options))

local function start(topic, changelog)
  return assert(sediment.mirror {
    source = store, target = standby, topic = topic, name = topic, changelog = changelog,
  })
end

assert(assert(store:kv "users"):put("u1", "Ana"))
local users = start "users"
assert(users:wait() and users:close())

assert(assert(store:topic("events", {})):append('{"id":1}', '{"id":1}'))
local rows = start("events", "debezium")
assert(rows:wait() and rows:close())
assert(store:delete_topic "events" and store:topic("events", {}))
rows = start("events", "debezium")
assert(rows:run(100) and rows:close())
assert(store:close() and standby:close())
