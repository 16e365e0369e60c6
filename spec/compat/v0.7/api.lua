-- A program written against the Lua API that release 0.7 added. It runs in an empty directory.
local sediment = require "sediment"

local store = assert(sediment.open("store", { background = false }))

local SCRIPT = [[
  return { group = "league", format = "json", views = {
    teams = { from = "players", sum = function(p, view) view:emit(p.team, %s) end },
    best = { from = "players",
      collect = function(p, view) view:emit(p.team, tonumber(p.points)) end,
      reduce = function(points) table.sort(points); return points[#points] end },
    cards = { from = "players", with = { "clubs", "best" }, map = function(p, view)
      local club = view:get("clubs", p.team)
      return { city = club and club.city, best = view:get("best", p.team) }
    end },
    ranking = { from = "players", index = function(p, view)
      view:emit(p.team, tonumber(p.points), view.key)
    end },
    roles = { from = "players", sum = function(p, view) view:emit(p.team, p.role, 1) end },
    variety = { from = "roles", sum = function(_, view) view:emit(view:parts()[1], 1) end },
  } }]]

local function open(name, key_format)
  return assert(store:kv(name, { format = "json", key_format = key_format }))
end

local function show(name)
  local words = {}
  for key, value in assert(store:kv(name)):pairs() do words[#words + 1] = key .. "=" .. value end
  table.sort(words)
  print(name, table.concat(words, " "))
end

local function run(amount)
  local file = assert(io.open("league.lua", "w"))
  assert(file:write(SCRIPT:format(amount)) and file:close())
  local job = assert(store:job "league.lua")
  local done, _, code = job:wait()
  print("job", done, code, job:stats().complete, done and job:stats().failing_rows)
  job:close()
  show "teams"
end

-- Views of each kind.
local players, clubs = open "players", open "clubs"
assert(players:put("ana", { team = "red", role = "back", points = 5 }))
assert(players:put("bo", { team = "red", role = "wing", points = 12 }))
assert(players:put("cy", { team = "blue", role = sediment.null, points = 7 }))
assert(clubs:put("red", { city = "Porto" }))
run "p.points"
for _, name in ipairs { "best", "cards", "variety" } do show(name) end
for key, id in open("ranking", "tuple"):range { prefix = { "red" }, reverse = true } do
  print("ranking", key, id)
end
print("roles", open("roles", "tuple"):get { "red", "wing" }.count)

-- A deletion, a joined row that appears, and a row that fails.
assert(players:delete "bo" and clubs:put("blue", { city = "Faro" }))
assert(players:put("di", { team = "red", points = "many" }))
run "p.points"
show "cards"
print("listed", assert(store:kv "teams.memo"):get "failed/row/di" ~= nil)

-- An edit, one that fails, and its correction.
assert(players:delete "di")
run "p.points * 10"
run "p.pionts * 100"
run "p.points * 100"

-- A topic may have more partitions than the program declares.
assert(store:topic("wide", { partitions = 3 }))
print("wide", store:topic("wide", { partitions = 2 }) ~= nil)
assert(store:close())
