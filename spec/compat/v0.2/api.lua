-- A program written against the Lua API that release 0.2 added. It runs in an empty directory.
local sediment = require "sediment"

local now = 1700000000000
local url = "file://" .. io.popen("pwd"):read "*l" .. "/tier"
local options = {
  background = false,
  mode = "0750",
  clock = function() return now end,
  defaults = { ["log.retention.hours"] = 1, segment_bytes = "1Mi" },
  options = { ["remote.storage.url"] = url },
}
local function code(_, _, name) return name end

local store = assert(sediment.open("store", options))
local events = assert(store:topic("events", { partitions = 2 }))
local retention = events:describe()["retention.ms"]
print("defaults", store:defaults()["retention.ms"], retention.value, retention.source)
print("unset", store:unset_defaults { "segment.bytes" }, events:config()["segment.bytes"])
for i = 1, 4 do assert(events:append("k" .. i, i, { partition = i % 2, headers = { h = "v" } })) end
for offset, key in events:records { partition = "all" } do print("all", offset, key) end
for offset, key in events:records { from = "1" } do print("from", offset, key) end
assert(events:roll "all")
print("explain", events:explain().partitions[1] ~= nil)

assert(store:topic("users", { cleanup_policy = "compact" }))
local users = assert(store:table("users", { shared = true, format = "json" }))
print("put", users:put("user:1", { name = "Ana" }, { if_offset = false }))
print("conflict", code(users:put("user:1", { name = "Bo" }, { if_offset = false })))
now = now + 1000
print("put", users:put("user:1", { name = "Bo" }, { if_offset = 0 }))
assert(users:put("team:1", 7))
local user, offset, timestamp = users:entry "user:1"
print("entry", user.name, offset, now - timestamp, users:count(), users:stats().keys)
for key, value in users:pairs { prefix = "user:" } do print("pair", key, value.name) end
local past = assert(store:table("users", { format = "json", at = { time = now - 1 } }))
print("past", past:get("user:1").name, past:count())
print("delete", users:delete("team:1", { if_offset = 2 }))
assert(store:table("users", { format = "json", snapshot = "json" }):close())
local saved = assert(store:table("users", { format = "json", snapshot = "json" }))
print("snapshot", saved:stats().origin, saved:get("user:1").name, (saved:close()))
assert(store:topic("users"):erase "user:1")
assert(users:update())
print("erased", users:get "user:1", users:count(), (users:close()))

local audit = assert(store:topic("audit", {
  remote_storage_enable = true, local_retention_bytes = 0, retention_ms = "forever",
}))
assert(audit:append("a", "1") and audit:roll())
print("tier", store:maintain().failed, store:tier().role, audit:segments()[1].tier)
print("remote", audit:stats().partitions[0].remote.end_offset, (select(3, audit:records()())))
now = now + 2 * 3600 * 1000
print("expired", store:maintain().failed, events:earliest(0), audit:earliest())
print("close", (store:close()))
local restored = assert(sediment.restore(url, "restored"))[1]
print("restore", restored.topic, restored.partition, restored.end_offset, restored.segments)

local reader = assert(require("sediment.csv").reader "a;\"b;c\"\r\n")
print("csv", table.concat(assert(reader:read()), "|"), reader.line)
