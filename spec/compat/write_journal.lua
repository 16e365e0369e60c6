-- Writes a store whose transactions are only in its journal and append buffers, and is killed.
--     lua write_journal.lua DIRECTORY
local store = assert(require("sediment").open(arg[1] .. "/store", { background = false }))
assert(store:topic("accounts", { cleanup_policy = "compact", partitions = 2 }))
local events = assert(store:topic("events", { retention_ms = -1 }))
local accounts = assert(store:table "accounts")
for i = 1, 4 do
  assert(store:transaction(function(tx)
    tx:put(accounts, "a", -i)
    tx:put(accounts, "ab", i)
    tx:append(events, i, "transfer " .. i)
  end, { sync = i < 4 }))
end
assert(events:append("plain", "record"))
os.execute "kill -9 $PPID"
