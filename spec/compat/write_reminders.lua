-- Writes a paused queue with `latest`, a retry with its error, and dead letters that were changed.
--     lua write_reminders.lua DIRECTORY closed
local sediment = require "sediment"

local now = 1700000000000
local store = assert(sediment.open("store", {
  background = false, clock = function() return now end,
}))
local kv = assert(store:kv "t")
local queue = assert(store:queue("t", { group = "g", latest = true }))

for _, name in ipairs { "dead", "cancelled", "again" } do
  assert(kv:put(name, name) and queue:reject(assert(queue:take()), "no such user"))
end
assert(kv:put("waiting", "waiting"))
assert(queue:retry(assert(queue:take()), { delay = "2s", reason = "it is down" }))
assert(kv:put("moved", "old", { delay = "1s" }) and not queue:take())
assert(kv:put("moved", "moved", { delay = { time = now + 3000 } }))
now = now + 1
assert(queue:pause() and queue:cancel { key = "cancelled" } and queue:run { key = "again" })
assert(queue:close() and store:close())
