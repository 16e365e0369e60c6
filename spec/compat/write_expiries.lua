-- Writes topics with expiries and real deletions, for expiries_spec.lua.
--     lua write_expiries.lua DIRECTORY
local now = 1700000000000
local options = { background = false, clock = function() return now end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local function topic_with(name, config)
  config.retention_ms = -1
  local topic = assert(store:topic(name, config))
  for _, key in ipairs { "a", "b", "c", "d" } do assert(topic:append(key, key, { ttl = "1m" })) end
  return topic
end

local plain, grown = topic_with("plain", {}), topic_with("grown", {})
local late = topic_with("late", { message_timestamp_type = "LogAppendTime" })
local compacted = topic_with("compacted", { cleanup_policy = "compact" })
local taken, read = topic_with("taken", {}), topic_with("read", { cleanup_policy = "compact" })

assert(read:append("d", "d"))
for _, name in ipairs { "taken", "read" } do
  local queue = assert(store:queue(name, { group = "g" }))
  assert(queue:ack(assert(queue:take { max = 5 })))
  assert(queue:close())
end

now = now + 1000
assert(grown:alter { partitions = 4 })
for _, key in ipairs { "a", "b", "c", "d" } do assert(grown:append(key, key, { ttl = "1m" })) end
for _, topic in ipairs { plain, late, taken, read } do assert(topic:append("d", nil)) end

now = now + 70000
assert(store:maintain())
for _, topic in ipairs { compacted, read } do
  assert(topic:roll() and topic:compact { force = true })
end
assert(taken:delete_records(4)) -- Only the queue's state has these deadlines now.
assert(store:close())
