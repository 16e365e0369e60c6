-- Writes DIR/store with its tier DIR/tier and a shared table, and the script DIR/count.lua.
-- With the second argument "claimed", the tier has two writers.
local directory = arg[1]
local store = assert(require("sediment").open(directory .. "/store", {
  background = false, options = { ["remote.storage.url"] = "file://" .. directory .. "/tier" },
}))
local topic = assert(store:topic("t", {
  remote_storage_enable = true, local_retention_bytes = 0, retention_ms = -1, kind = "table",
}))
for i = 0, 4 do
  assert(topic:append("k" .. i, i))
  if i % 2 == 1 then assert(topic:roll()) end
  if i == 1 and arg[2] == "claimed" then assert(store:maintain() and store:claim_tier()) end
end
assert(topic:delete_records(1))
assert(store:maintain().failed == 0)
assert(store:table("t", { shared = true }):close())
assert(store:close())

assert(io.open(directory .. "/count.lua", "w")):write [[return {
  topics = { "t" }, checkpoint = true,
  on_record = function(_, state) state.count = (state.count or 0) + 1 print(state.count) end,
}]]
