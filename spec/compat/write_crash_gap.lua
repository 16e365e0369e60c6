-- Writes a store whose log start has passed a group's commit by the gap of a power failure alone.
--     lua write_crash_gap.lua DIRECTORY
local sediment = require "sediment"

local options = { background = false, clock = function() return 1700000000000 end }

local store = assert(sediment.open(arg[1] .. "/live", options))
local topic = assert(store:topic("t", {}))
local consumer = assert(store:consumer { group = "g", topics = { "t" } })
assert(topic:append("read", "v", { sync = true }) and consumer:poll())
assert(consumer:commit(nil, { sync = true }) and consumer:close())

-- A copy of the open store without its shared pages stands for what a power failure leaves.
assert(os.execute "cp -a live store && find store -name '*.control' -delete")
assert(store:close() and os.execute "rm -r live")
store = assert(sediment.open(arg[1] .. "/store", options))
topic = assert(store:topic "t")
assert(topic:delete_records(assert(topic:append("new", "v"))) and store:close())
