-- Writes a group that began below a topic's purge floor and has read one row, for
-- new_group_spec.lua.
--     lua write_new_group.lua DIRECTORY closed|killed
local DAY = 86400000
local now = 1700000000000
local options = { background = false, clock = function() return now end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
for _, key in ipairs { "a", "b", "c" } do assert(topic:append(key, "1")) end
assert(topic:append("gone", nil) and topic:append("d", "1") and topic:roll())
assert(topic:compact { force = true })
now = now + 2 * DAY
assert(topic:compact { force = true })
assert(topic:stats().partitions[0].purge_floor == 3)

local consumer = assert(store:consumer { group = "g", topics = { "t" } })
assert(consumer:poll { max = 1 }[1] and consumer:commit() and consumer:close())
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
