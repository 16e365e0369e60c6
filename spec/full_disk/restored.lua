-- A restored store whose appends fail on the full file system at DIRECTORY resumes its retention.
--     restored.lua DIRECTORY
local core = require "sediment.core"
local disk = require "disk"
local sediment = require "sediment"

local root = arg[1]
local VALUE = ("v"):rep(500000)

local store = assert(sediment.open(root .. "/s", { background = false }))
assert(store:topic("t", {}):append("k", "v") and store:backup(root .. "/b") and store:close())

store = assert(sediment.open(root .. "/b", { background = false }))
local topic = assert(store:topic "t")
disk.run(("cat /dev/zero > '%s/filler' 2> /dev/null"):format(root))
assert(core.store_status(store).is_paused)
assert(select(3, topic:append("k", VALUE)) == "disk_full")
print(core.store_status(store).is_paused and "paused" or "resumed")
