-- Writes an event topic that has lost a key to its script, with a table's snapshot from before the
-- removal and one from after it, for key_removal_spec.lua.
--     lua write_key_removal.lua DIRECTORY closed|killed
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

assert(store:policy("closed", [[return { key = function(k)
  if k:value() == "closed" then return "delete" end
end }]]))
local topic = assert(store:topic("t", { policy_script = "closed" }))
assert(topic:append("a", "1") and topic:append("b", "1") and topic:append("a", "closed"))

local function save(name)
  local rows = assert(store:table("t", { snapshot = name }))
  assert(rows:snapshot() and rows:close())
end

save "before"
assert(assert(topic:compact()).expired == 1)
save "after"
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
