-- Writes two jobs that declare their tables and windows. Both are behind their input.
--     lua write_declared.lua DIRECTORY closed|killed
local sediment = require "sediment"

local JOBS = {}

JOBS["teams.lua"] = [[
return {
  group = "teams", topics = { "players" }, format = "json", dead_letter = "broken",
  tables = { counted = { format = "json" }, teams = {}, bonus = { keep = true } },
  on_record = function(record, db)
    local old, new = db.counted:get(record.key), record.value
    if old then assert(db.teams:incr(old.team, -old.points)) end
    if not new then return assert(db.counted:delete(record.key)) end
    local points = new.points + (tonumber((db.bonus:get(new.team))) or 0)
    assert(db.teams:incr(new.team, points, { init = 0 }))
    assert(db.counted:put(record.key, { team = new.team, points = points }))
  end,
}
]]

JOBS["minutes.lua"] = [[
local function close(page, count, _, _, db) assert(db.counts:incr(page, count, { init = 0 })) end
return {
  group = "minutes", topics = { "visits" },
  windows = { open = { size_ms = "1m", grace_ms = 0, on_close = close } }, tables = { counts = {} },
  on_record = function(record, db)
    db.open:add(record.key, record, function(count) return (count or 0) + 1 end)
  end,
}
]]

local now = 1700000000000
local store = assert(sediment.open("store", {
  background = false, clock = function() return now end, defaults = { retention_ms = -1 },
}))

assert(assert(store:kv "bonus"):put("blue", "100"))
local players = assert(store:kv("players", { format = "json" }))
assert(players:put("ana", { team = "red", points = 5 }))
assert(players:put("bo", { team = "red", points = 2 }))
assert(players:put("cy", { team = "blue", points = 1 }))
assert(players:put("di", { team = "blue" }))

local visits = assert(store:topic("visits", {}))
assert(visits:append("a", "1"))
now = now + 60000
assert(visits:append("a", "1") and visits:append("b", "1"))

for name, text in pairs(JOBS) do
  local file = assert(io.open(name, "w"))
  assert(file:write(text) and file:close())
  local job = assert(store:job(name))
  assert(job:wait() and job:close())
end
assert(players:delete "bo" and players:put("ana", { team = "blue", points = 7 }))
assert(visits:append("a", "1"))

if arg[2] == "killed" then os.execute "kill -9 $PPID" end
assert(store:close())
