-- Writes a job whose edit has failed, and its script, for failed_edit_spec.lua. The edit has moved
-- a1 and a2 to new groups, and fails on b. The deletion of a2 is on its way to `sizes`.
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
assert(store:close())
