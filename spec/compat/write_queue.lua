-- Writes a work queue whose records are named after their states.
--     lua write_queue.lua DIRECTORY closed
local sediment = require "sediment"

local store = assert(sediment.open("store", {
  background = false, clock = function() return 1700000000000 end,
}))
local topic = assert(store:topic("t", { retention_ms = -1 }))
local queue = assert(store:queue("t", { group = "g", lease_ms = 1000 }))

local function add(name, options) assert(topic:append(name, name, options)) end

add("done", { ttl = "1d" })
assert(queue:ack(assert(queue:take())))
add "dead"
assert(queue:reject(assert(queue:take()), "no such user"))
add("waiting", { headers = { { "own", "1" }, { "null" } } })
assert(queue:retry(assert(queue:take()), { delay = "2s" }))
add("delayed", { delay = "3s" })
add "leased"
assert(topic:append("tombstone", nil))
assert(#assert(queue:take { max = 2 }).records == 2)
add "backlog"
assert(queue:close() and store:close())
