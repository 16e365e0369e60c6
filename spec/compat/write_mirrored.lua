-- Writes the target of a mirror that has stopped in its second pass, for mirrored_spec.lua.
--     lua write_mirrored.lua DIRECTORY
package.path = arg[0]:gsub("[^/]*$", "../support/?.lua;") .. package.path
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local topic = assert(store:topic("t", { partitions = 2, retention_ms = -1 }))
for minute = 0, 3 do
  assert(topic:append("k", "", { partition = 0, timestamp = 1500000000000 + minute * 60000 }))
  require("mirrored").report(store, "t", minute == 1)
end
assert(store:close())
