-- Writes a job with on_batch that has failed in its first call, for shipping_spec.lua.
--     lua write_shipping.lua DIRECTORY closed|killed
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local topic = assert(store:topic("t", { retention_ms = -1 }))
for n = 1, 3 do assert(topic:append(nil, tostring(n))) end
local function on_batch() return 503 end
local job = assert(store:job { group = "g", topics = { "t" }, on_batch = on_batch })
assert(not job:wait())
assert(job:close())
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
