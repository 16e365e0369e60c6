-- Writes DIR/store with a topic of every kind, topics that only resemble one, unread tombstones and
-- saved defaults, and its backup DIR/backup. conversion_spec.lua reads both.
--     lua write_kinds.lua DIR closed|killed
local sediment = require "sediment"

local function clock() return 1700000000000 end
local store = assert(sediment.open(arg[1] .. "/store", {
  background = false, clock = clock, defaults = { retention_ms = "2d", segment_ms = "1d" },
}))

local COMPACT = { cleanup_policy = "compact" }
local AS_KV = {
  cleanup_policy = "compact", delete_retention_ms = "1h", flush_ms = "1s",
  max_message_bytes = "16MiB", segment_bytes = "64MiB",
}

assert(store:kv "users")
assert(store:kv "brief" and store:topic("brief", { delete_retention_ms = "1m" }))
assert(store:topic("opened", COMPACT) and store:kv "opened")
assert(store:topic("configured", AS_KV))
for _, name in ipairs { "prices", "notes.memo", "notes.g.state" } do
  assert(store:topic(name, COMPACT))
end

-- The group has read each value, but no tombstone.
local deleted = { "users", "brief", "configured", "prices", "notes.memo", "notes.g.state" }
for _, name in ipairs(deleted) do
  assert(store:topic(name):append("ana", "1") and store:topic(name):append("bo", "2"))
end
local consumer = assert(store:consumer { group = "slow", topics = deleted })
for _ in consumer:records() do end
assert(consumer:commit() and consumer:close())
for _, name in ipairs(deleted) do assert(store:topic(name):append("bo", nil)) end
assert(store:topic("opened"):append("ana", "1") and store:topic("opened"):append("bo", nil))

local dicts = require "resty.sediment.dict"
assert(assert(dicts.new(store, "sessions")):set("s1", "ana"))
assert(dicts.new(store, "recreated") and store:delete_topic "recreated")
assert(store:topic("recreated", COMPACT))

local events = assert(store:topic("events", {}))
for n = 1, 3 do assert(events:append("e", tostring(n))) end
local queue = assert(store:queue("events", { group = "g" }))
assert(queue:ack(assert(queue:take())))

local function run(script)
  local job = assert(store:job(script))
  assert(job:wait() and job:close())
end

local function sum(n, view) view:emit("all", n) end
run { group = "totals", schema = 1, views = { total = { from = "users", sum = sum } } }

local window
run {
  group = "minutes", topics = { "events" }, exactly_once = true, checkpoint = false,
  init = function(_, own)
    window = assert(own:window("open", { size_ms = "1m", grace_ms = 0, on_close = function() end }))
  end,
  on_record = function(record)
    window:add(record.key, record, function(count) return (count or 0) + 1 end)
  end,
}

assert(store:policy("old", [[return {
  key = function(k) if k.age > 20 * 86400000 then return "delete" end end,
}]]))
assert(store:topic("events", { policy_script = "" }))
assert(store:topic("events.g.dead", { policy_script = "" }))
assert(store:set_defaults { policy_script = "old", delete_retention_ms = "3d" })
assert(store:backup(arg[1] .. "/backup"))

assert(events:append("e", "4"))
if arg[2] == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
