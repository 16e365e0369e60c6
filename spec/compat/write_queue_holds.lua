-- Writes two tables with three unread values of one key. Each has a queue, one with `latest`.
--     lua write_queue_holds.lua DIRECTORY closed
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open("store", options))

for _, name in ipairs { "every", "latest" } do
  local kv = assert(store:kv(name))
  assert(assert(store:queue(name, { group = "g", latest = name == "latest" })):close())
  for i = 1, 3 do assert(kv:put("k", "v" .. i)) end
  assert(assert(store:topic(name)):roll())
end
assert(store:close())
