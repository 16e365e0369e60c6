-- Writes an interrupted edit, and its script, for failed_edit_spec.lua. The edit makes a map of the
-- sum `points`. Row a was written again with a deadline, so its change is tentative.
--     lua write_tentative_edit.lua DIRECTORY
local Output = require "sediment.job.output"

local SCRIPT = [[
return { group = "league", format = "json", views = {
  points = { from = "players", %s },
  doubled = { from = "points", map = function(row) return 2 * row.sum end },
} }]]
local CENTURY_MS = 100 * 365 * 86400000

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local players, transact = assert(store:kv("players", { format = "json" })), Output.transact

local function open(points)
  local file = assert(io.open(arg[1] .. "/league.lua", "w"))
  assert(file:write(SCRIPT:format(points)) and file:close())
  return assert(store:job(arg[1] .. "/league.lua"))
end

assert(players:put("a", 5) and players:put("b", 7))
local job = open "sum = function(n, view) view:emit('all', n) end"
assert(job:wait() and job:close())
assert(players:put("a", 5, { ttl = ("%dms"):format(CENTURY_MS) }))

local memo = assert(store:kv "points.memo")
function Output.transact(...)
  transact(...)
  if memo:get "k" and memo:get "ua" == "?" then error("interrupted", 0) end
end
job = open "map = function(n) return { sum = n } end"
assert(select(2, job:wait()):find "^interrupted")
job:close()
assert(store:close())
