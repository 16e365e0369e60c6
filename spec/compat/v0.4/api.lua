-- A program written against the Lua API that release 0.4 added. It runs in an empty directory.
local sediment = require "sediment"

local now = 1700000000000
local function code(_, _, name) return name end
local store = assert(sediment.open("store", {
  background = false, clock = function() return now end,
}))

local users = assert(store:kv("users", { format = "json" }))
print("put", users:put("u1", { name = "Ana" }, { ttl = "1h" }))
print("keep_ttl", users:put("u1", { name = "Bo" }, { keep_ttl = true }), users:ttl "u1")
print("get", users:get("u1").name, users:get "u2", code(users:add("u1", {})))
print("expire", code(users:expire("u1", false, { if_offset = 0 })), users:expire("u1", false))
local config = store:topic("users"):config()
for _, name in ipairs { "cleanup.policy", "delete.retention.ms", "retention.groups" } do
  print(name, config[name])
end
local sums = assert(store:kv("sums", { key_format = "int64", format = "int64" }))
print("int64", sums:put(5, 1200), ("%d"):format(sums:get(5)))

local hits = assert(store:kv "hits")
print("transaction", store:transaction(function(tx)
  tx:add(hits, "a", "1")
  tx:incr(hits, "b", 2, { init = 0 })
  tx:expire(hits, "a", "1m")
  for key, value in tx:range(hits) do print("range", key, value) end
end))
print("abort", store:transaction(function(tx)
  tx:delete(hits, "a")
  tx:abort "declined"
end))
print("hits", hits:get "a", hits:ttl "a")

local mail = assert(store:topic("mail", {}))
local queue = assert(store:queue("mail", { group = "senders", lease_ms = 1000 }))
assert(mail:append("ana", "welcome") and mail:append("bo", "later", { delay = "1m" }))
local task = assert(queue:take())
print("take", task.records[1].value, task.attempt, queue:extend(task, 2000), queue:take())
now = now + 2000
local again = assert(queue:take())
print("again", again.attempt, code(queue:ack(task)), queue:retry(again, { delay = 10 }))
now = now + 10
task = assert(queue:take())
print("tx:ack", store:transaction(function(tx) tx:ack(task) end))
now = now + 60000
print("work", queue:work(function(late) queue:reject(late, "no address") end, { timeout_ms = 0 }))
local stats = queue:stats()
print("queue", stats.backlog, stats.leased, stats.waiting, stats.delayed, stats.dead_letters)
print("dead", store:topic("mail.senders.dead"):latest(), queue:close())

local visits = assert(store:topic("visits", {}))
for _, age in ipairs { 300, 290, 100 } do
  assert(visits:append("/", "1", { timestamp = now - age }))
end
local window
local job = assert(store:job {
  group = "totals", topics = { "visits" }, exactly_once = true, checkpoint = false,
  init = function(_, own)
    local totals = assert(own:kv("totals", { coalesce = true }))
    window = assert(own:window("open", {
      size_ms = 100, on_close = function(key, count) assert(totals:put(key, count)) end,
    }))
  end,
  on_record = function(record)
    window:add(record.key, record, function(count) return (count or 0) + 1 end)
  end,
})
print("job", job:wait(), job:stats().records, job:stats().state, job:close())
print("totals", store:kv("totals"):get "/", store:group("totals").offsets.visits[0].offset)
print(store:metrics():match "\n(sediment_job_records_total[^\n]*)")
print("close", (store:close()))
