-- Writes a store with policy scripts, and the source of its mirror, for scripted_spec.lua.
--     lua write_scripted.lua DIRECTORY closed|killed
local sediment = require "sediment"

local DAY = 86400000
local now = 1700000000000
local options = { background = false, clock = function() return now end }
local store = assert(sediment.open(arg[1] .. "/store", options))
local source = assert(sediment.open(arg[1] .. "/source", options))

local function compact(topic) assert(topic:roll() and topic:compact { force = true }) end

local function mirror(timeout_ms)
  local running = assert(sediment.mirror { source = source, target = store, topic = "t" })
  local is_complete = running:wait(timeout_ms)
  assert(running:close())
  return is_complete
end

local GUESTS = 'return { key = function(k) if k.key == "guest" then return "delete" end end }'
assert(store:policy("guests", GUESTS))
local target = assert(store:topic("t", { cleanup_policy = "compact", policy_script = "guests" }))
local topic = assert(source:topic("t", { cleanup_policy = "compact" }))
assert(topic:append("guest", "1") and topic:append("tick", "1") and mirror(60000))
for _ = 1, 3 do
  compact(target)
  now = now + 2 * DAY
end

-- The source compacts the last mirrored record, and the mirror stops before it compares the keys.
assert(topic:append("tick", "2") and topic:append("last", "1"))
compact(topic)
require("sediment.mirror.records.reconcile").run = function() return false end
assert(not mirror(1000) and target:record(target:latest() - 1).key == "last")

local visits = assert(store:topic("visits", { cleanup_policy = "compact" }))
assert(visits:append("guest", "1") and visits:alter { policy_script = "guests" })
compact(visits)

assert(assert(store:kv "users"):put("ana", "1") and store:topic("users"):roll())
assert(store:policy("drop", 'return { segment = function() return "delete" end }'))
assert(store:set_defaults { policy_script = "drop" })
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(source:close() and store:close())
