-- Writes two groups that were moved below a topic's purge floor, one before a late purge and one
-- after it, for late_purge_spec.lua. Both are idle by the end.
--     lua write_late_purge.lua DIRECTORY closed|killed
local positions = require "sediment.admin.groups.positions"

local DAY = 86400000
local now = 1700000000000
local options = { background = false, clock = function() return now end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local HISTORY = [[return { key = function(k)
  if k.key == "kept" and k.age < 5 * 86400000 then return "keep" end
end }]]
assert(store:policy("history", HISTORY))
local topic = assert(store:topic("t", { cleanup_policy = "compact", policy_script = "history" }))
assert(topic:append("kept", "1") and topic:append("a", "1") and topic:append("kept", nil))
assert(topic:append("gone", nil) and topic:append("b", "1") and topic:roll())

local function pass(days)
  for _ = 1, days do
    now = now + DAY
    assert(topic:compact { force = true } and store:maintain())
  end
end

pass(3)
assert(topic:stats().partitions[0].purge_floor == 3)
positions.seek(store, "before", 1, { topics = { "t" } })
pass(3)
positions.seek(store, "after", 1, { topics = { "t" } })
pass(8)
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
