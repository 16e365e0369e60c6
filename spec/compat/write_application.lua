-- Writes a kv that a job and a consumer read, a queue with expiries in its backlog, a job with open
-- windows and a row mirror. All of them are behind their input.
--     lua write_application.lua DIRECTORY closed|killed
local sediment = require "sediment"

local JOBS = {}

JOBS["copy.lua"] = [[
local copy
return {
  group = "copy", topics = { "users" }, exactly_once = true, checkpoint = false,
  init = function(_, store) copy = assert(store:kv "copy") end,
  on_record = function(record)
    if record.value then assert(copy:put(record.key, record.value)) end
    if not record.value then assert(copy:delete(record.key)) end
  end,
}
]]

JOBS["minutes.lua"] = [[
local window
return {
  group = "minutes", topics = { "visits" }, exactly_once = true, checkpoint = false,
  init = function(_, store)
    local totals = assert(store:topic("totals", {}))
    window = assert(store:window("open", {
      size_ms = "1m", grace_ms = 0,
      on_close = function(key, count) assert(totals:append(key, count)) end,
    }))
  end,
  on_record = function(record)
    window:add(record.key, record, function(count) return (count or 0) + 1 end)
  end,
}
]]

local now = 1700000000000
local function open(path)
  return assert(sediment.open(path, {
    background = false, clock = function() return now end, defaults = { retention_ms = -1 },
  }))
end
local store, source = open "store", open "source"

local users = assert(store:kv "users")
assert(users:put("u1", "Ana") and users:put("u2", "Bo") and users:put("u3", "Cy", { ttl = "1d" }))
local consumer = assert(store:consumer { group = "readers", topics = { "users" } })
assert(#consumer:poll() == 3 and consumer:commit() and consumer:close())

local visits = assert(store:topic("visits", {}))
for _, key in ipairs { "a", "a", "b" } do assert(visits:append(key, "1")) end
for name, text in pairs(JOBS) do
  local file = assert(io.open(name, "w"))
  assert(file:write(text) and file:close())
  local job = assert(store:job(dofile(name)))
  assert(job:wait() and job:close())
end
assert(visits:append("a", "1"))
assert(users:delete "u1")

local events = assert(source:topic("events", {}))
local function change(op, id, name, lsn)
  local row = ('{"id":%d,"name":"%s"}'):format(id, name)
  local event = '{"before":%s,"after":%s,"op":"%s","source":{"connector":"postgresql",' ..
    '"db":"shop","schema":"public","table":"users","ts_ms":%d,"lsn":%d}}'
  assert(events:append(('{"id":%d}'):format(id),
    event:format(op == "d" and row or "null", op == "d" and "null" or row, op, now, lsn)))
end
change("c", 1, "Ana", 10)
change("c", 2, "Bo", 20)
local mirror = assert(sediment.mirror {
  source = source, target = store, topic = "events", target_topic = "rows", changelog = "debezium",
  source_id = "shop",
})
assert(mirror:wait() and mirror:close())
change("u", 2, "Bob", 30)
change("d", 1, "Ana", 40)
assert(source:close())

local tasks = assert(store:topic("tasks", {}))
local queue = assert(store:queue("tasks", { group = "workers", lease_ms = "1m" }))
local function add(name, options) assert(tasks:append(name, name, options)) end
add("done", { ttl = "1s" })
assert(queue:ack(assert(queue:take())))
add "waiting"
assert(queue:retry(assert(queue:take()), { delay = "2m" }))
add "leased"
assert(queue:take())
add("expired", { ttl = "1s" })
add("expiring", { ttl = "1m" })
add("delayed", { delay = "3m" })
add("lasting", { ttl = "1d" })
now = now + 2000
assert(store:maintain()) -- The tombstones of "done" and "expired" join the backlog.
add "last"

if arg[2] == "killed" then os.execute "kill -9 $PPID" end
assert(queue:close() and store:close())
