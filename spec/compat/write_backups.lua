-- Writes a store whose topic has inherited the former built-in retention, and two backups of it.
-- One of them has been appended to. See backups_spec.lua.
--     lua write_backups.lua DIRECTORY
local sediment = require "sediment"

local options = { background = false, clock = function() return 1700000000000 end }

assert(os.execute(("mkdir -p '%s/store'"):format(arg[1])))
local topics = assert(io.open(arg[1] .. "/store/sediment.topics", "w"))
assert(topics:write [[
sediment-topics 1
topic events ax_TXUpySEa365P5inkzow 1 live
topic state URcEHB4JReeScLqMHz6N6w 1 live
  cleanup.policy compact
checksum 8511fbba0fe68f9d
]])
assert(topics:close())

local store = assert(sediment.open(arg[1] .. "/store", options))
assert(store:topic("events"):append("k", "v"))
assert(store:backup(arg[1] .. "/paused") and store:backup(arg[1] .. "/resumed") and store:close())
store = assert(sediment.open(arg[1] .. "/resumed", options))
assert(store:topic("state"):append("k", "v") and store:close())
