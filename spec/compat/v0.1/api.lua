-- A program written against the Lua API of release 0.1. It runs in an empty directory.
local sediment = require "sediment"

local now = 1700000000000
local options = {
  create = true,
  background = false,
  clock = function() return now end,
  defaults = { retention_ms = "1h" },
  options = { ["offsets.retention.minutes"] = 600 },
}
local function code(_, _, name) return name end

local store = assert(sediment.open("store", options))
local events = assert(store:topic("events", { partitions = 2 }))
print("append", events:append("a", 1, { timestamp = now - 5, headers = { { "h", "v" } } }))
print("sync", events:append("b", "2", { partition = 0, sync = true }))
print("batch", events:append_batch({ { key = "c", value = "3" }, { value = "4" } },
  { partition = 0, compression = "none" }))
local pending = assert(events:append_async("d", "5", { partition = 1 }))
print("async", pending:wait())
print("pending", pending:done(), store:deliver(0), store:pending())
for offset, key, value, timestamp, headers in events:records { from = "earliest", to = 4 } do
  print("record", offset, key, value, now - timestamp, headers and table.concat(headers[1], "="))
end
print("bounds", events:partitions(), events:earliest(), events:latest(1), events:wait(0, 0))
print("time", events:offset_for_time(now))
print("roll", events:flush(), events:roll(), #events:segments(), events:segments()[1].records)
print("alter", events:alter({ segment_bytes = "1MiB" }, { "segment_ms" }))
print("config", events:config()["segment.bytes"], events:describe()["retention.ms"].source)
print("stats", events:stats().partitions[0].segments,
  store:stats().topics.events.partitions[1].log_end_offset)
print(store:metrics():match 'sediment_log_end_offset{topic="events",partition="0"} %d+')

local consumer = assert(store:consumer { group = "g", topics = { "events" } })
print("pause", consumer:pause("events", 1), #consumer:assignment().events)
local record = assert(consumer:poll { max = 1, timeout_ms = 0 })[1]
print("poll", record.topic, record.partition, record.offset, record.key, record.value)
print("commit", consumer:commit(record), (consumer:committed "events"), consumer:lag().total)
print("seek", consumer:seek("events", 0, "latest"), consumer:position "events")
print("resume", consumer:resume("events", 1))
for r in consumer:records { commit_every = 1 } do print("consumed", r.key) end
print("group", store:groups()[1], store:group("g").members, code(store:delete_group "g"))
print("leave", consumer:close(), (store:delete_group "g"))

print("policy", store:policy("two", 'return { key = function() return "keep", 2 end }'))
local prices = assert(store:topic("prices", { cleanup_policy = "compact", policy_script = "two" }))
local state = assert(store:table("prices", {
  decode = function(value) return tonumber(value) end,
  on_change = function(key, new, old) print("change", key, new, old) end,
  index = { parity = function(value) return value % 2 end },
  snapshot = true,
}))
for i = 1, 3 do assert(state:put("x", i)) end
assert(prices:append("y", 4))
print("update", state:update(), state:wait(0), state:get "y", state:count(), state:offset())
for key, value in state:lookup("parity", 0) do print("lookup", key, value) end
print("delete", state:delete "y")
for key, value in state:pairs() do print("pair", key, value) end
print("snapshot", state:snapshot() > 0, state:stats().origin, (state:close()))
assert(prices:roll())
local report = assert(prices:compact { force = true })
print("compact", store:policies()[1], report.records_read, report.records_written)

print("backup", store:backup "backup", store:verify({ topic = "events" }).ok)
local partition = assert(sediment.open_partition "backup/events-0")
print("partition", partition:earliest(), partition:latest(), partition:verify().ok)
partition:close()
print("import", store:import("imported", "backup/events-0"))
print("delete", store:delete_topic "imported", events:delete_records(1))
now = now + 2 * 3600 * 1000
print("retain", events:retain().segments, events:earliest(), store:maintain().failed)

print("codes", code(store:topic "missing"), code(prices:append(nil, "v")), code(events:latest(9)),
  code(events:compact()), code(sediment.open("missing", { create = false })))
print("raised", select(2, pcall(function() events:records { from = 0 }() end)).code)
print("close", table.concat(store:topics(), " "), (store:close()))

options.readonly, options.create = true, nil
store = assert(sediment.open("store", options))
print("readonly", code(store:topic("prices"):append("k", "v")), (store:close()))
