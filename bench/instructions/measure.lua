-- Runs one row under callgrind, in an empty directory. It writes the number of units to the file
-- "units", and has callgrind write two profiles, whose difference is the cost of those units.
--     valgrind --tool=callgrind ... lua measure.lua ROW_NUMBER
local probe = require "probe"
local rows = require "instructions.rows"

local row = rows[tonumber(arg[1])]
local work = row.prepare()

-- The first run loads modules, creates keys and compiles traces.
if not row.is_cold then work() end

-- A count would jump by whether a cycle of the collector falls inside it. So the collector runs
-- once, after the work. The second profile has its cost without any garbage.
collectgarbage()
collectgarbage()
collectgarbage "stop"
local units
probe.count(function()
  units = work()
  collectgarbage()
end)
probe.count(collectgarbage)

local file = assert(io.open("units", "w"))
assert(file:write(units))
assert(file:close())
