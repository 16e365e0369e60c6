-- Writes the state that features keep beside the log, with the version of Sediment on the module
-- path: DIR/store, its tier DIR/tier, and DIR/copy, the target of a `sediment copy`. Each table,
-- job and copy is behind the log, so a later version must resume it.
--     lua write_state.lua DIR closed|killed
local sediment = require "sediment"
local dump = require "compat.dump"

local directory, ending = arg[1], arg[2]

local function write(name, text)
  local file = assert(io.open(directory .. "/" .. name, "w"))
  assert(file:write(text))
  assert(file:close())
end

local function command(words)
  local ok = os.execute(("cd '%s' && sediment %s > /dev/null"):format(directory, words))
  assert(ok == true or ok == 0, words)
end

local store = assert(sediment.open(directory .. "/store", {
  background = false,
  defaults = { retention_ms = -1, delete_retention_ms = "36500d" },
  options = {
    ["remote.storage.url"] = "file://" .. directory .. "/tier",
    ["offsets.retention.minutes"] = 52560000,
  },
}))
local users = assert(store:topic("users", { partitions = 3, cleanup_policy = "compact" }))
local orders = assert(store:topic("orders", {
  partitions = 2, remote_storage_enable = true, local_retention_bytes = 0,
}))

local function order(first, last)
  for i = first, last do assert(orders:append("customer" .. i % 3, i, { partition = i % 2 })) end
end

local shared = assert(store:table("users", { shared = true, format = "json" }))
for i = 1, 40 do assert(shared:put("u" .. i % 20, { n = i, tags = { "a", "b" } })) end
assert(shared:delete "u0")
assert(users:roll "all")
assert(users:compact { force = true })
assert(assert(store:table("users", { snapshot = true })):close())
assert(assert(store:table("users", { snapshot = "json", format = "json", schema = "2" })):close())

order(1, 20)
assert(orders:roll "all")
assert(store:maintain().failed == 0)
order(21, 30)

write("total.lua", [[return {
  topics = { "orders" }, checkpoint = true, schema = 1,
  init = function(state) state.total, state.last = 0, {} state.same = state.last end,
  on_record = function(record, state)
    state.total = state.total + tonumber(record.value)
    state.last[record.partition] = record.value
  end,
  on_done = function(state) print(state.total, state.last[0], state.same == state.last) end,
}]])
write("keyed.lua", [[return {
  topics = { "orders" }, checkpoint = true,
  key = function(record) return record.key end,
  init = function(customer) customer.orders = 0 end,
  on_record = function(_, customer) customer.orders = customer.orders + 1 end,
  on_done = function(all) print(all.customer0.orders, all.customer1.orders) end,
}]])
command "run total.lua --store store -q"
command "run keyed.lua --store store -q"
for p = 0, 1 do
  command("groups billing --seek 3 --topic orders --store store --partition " .. p)
end
command "copy store users copy -q"
command "copy store orders copy -q --group billing"

-- The log can no longer rebuild the checkpoints.
assert(orders:delete_records(2, 0))
order(31, 34)
assert(users:append("u1", '{"n":100}'))
assert(users:append("u2", nil))

-- Format 4 remembers earlier partitionings, and a table's versions of a key.
if pcall(require, "sediment.topic.partitioner") then
  local config = { partitions = 2, cleanup_policy = "compact", partitioner = "crc32" }
  local grown = assert(store:topic("grown", config))
  for i = 1, 10 do assert(grown:append("k" .. i, "old", { timestamp = 1000 })) end
  assert(grown:alter { partitions = 3 })
  for i = 1, 5 do assert(grown:append("k" .. i, "new", { timestamp = 2000 })) end
  assert(grown:append("k1", nil, { timestamp = 3000 }))
  assert(assert(store:table("grown", { snapshot = true })):close())
end

write("contents", table.concat(dump(store), "\n") .. "\n")
if ending == "killed" then os.execute "kill -KILL $PPID" end
assert(shared:close())
assert(store:close())
