-- Writes a job whose edit has failed, and its script, for failed_edit_spec.lua. The edit has moved
-- a1 and a2 to new groups, and fails on b. The deletion of a2 is on its way to `sizes`.
-- A second job has begun a correct edit, and the change of its group waits for the new values.
--     lua write_failed_edit.lua DIRECTORY
local Output = require "sediment.job.output"

local SCRIPT = [[
local size_of = require "league_rules"
return { group = "league", format = "json", views = {
  teams = { from = "players", sum = function(p, view) view:emit(%s) end },
  sizes = { from = "teams", map = size_of },
} }]]

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local players, transact = assert(store:kv("players", { format = "json" })), Output.transact

local function write(name, text)
  local file = assert(io.open(arg[1] .. "/" .. name, "w"))
  assert(file:write(text) and file:close())
end

write("league_rules.lua", "return function(team) return team.sum end")
package.path = arg[1] .. "/?.lua;" .. package.path

local function open(emit)
  write("league.lua", SCRIPT:format(emit))
  return assert(store:job(arg[1] .. "/league.lua"))
end

assert(players:put("a1", { team = "RED", points = 5 }))
assert(players:put("a2", { team = "GREEN", points = 7 }))
assert(players:put("b", { team = "BLUE" }))
local job = open "p.team, 1"
assert(job:wait() and job:close())
job = open "p.team:lower(), p.points + 0"
assert(select(3, job:wait()) == "script")

local memo = assert(store:kv "teams.memo")
function Output.transact(...)
  transact(...)
  if memo:get "uGREEN" then error("interrupted", 0) end
end
assert(players:delete "a2")
assert(select(2, job:wait()) == "interrupted")
job:close()

local COLLECT = [[
return { group = "notes", views = { all = { from = "notes",
  collect = function(_, view) view:emit("all", %s) end,
  reduce = function(list) return #list * list[#list]%s end,
} } }]]

Output.transact = transact
local notes = assert(store:kv "notes")
for i = 1, 600 do assert(notes:put(i, "")) end
write("notes.lua", COLLECT:format("1", ""))
job = assert(store:job(arg[1] .. "/notes.lua"))
assert(job:wait() and job:close() and notes:delete(1))
write("notes.lua", COLLECT:format("{ n = 2 }", ".n"))
function Output.transact(...)
  transact(...)
  if store:kv "all.memo":get "hall" then error("interrupted", 0) end
end
require("sediment.job.output.size_limits").TABLE_JOB = 2000
job = assert(store:job(arg[1] .. "/notes.lua"))
assert(select(2, job:wait()):find "^interrupted")
job:close()
assert(store:close())
