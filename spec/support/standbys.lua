-- Processes of `sediment run s.lua --follow`, for the specs of --standby.
local disk = require "disk"
local scripts = require "scripts"

local standbys, running = {}, {}

local Copy = {}
Copy.__index = Copy

function standbys.start(directory, ...)
  local pipe, pid = scripts.start_sediment(directory, "run", "s.lua", "--follow", "-q", ...)
  local copy = setmetatable({ pipe = pipe, pid = pid }, Copy)
  running[copy] = true
  return copy
end

--- Returns the output up to the first line that matches.
function Copy:await(pattern)
  local output = ""
  for line in self.pipe:lines() do
    output = output .. line .. "\n"
    if line:find "^status %d+$" then running[self] = nil end
    if line:find(pattern) then return output end
  end
  error(("the copy has exited without '%s':\n%s"):format(pattern, output), 2)
end

function Copy:signal(name) disk.run(("kill -%s %d"):format(name, self.pid)) end

--- Returns the rest of the output.
function Copy:stop(signal)
  running[self] = nil
  self:signal(signal or "TERM")
  local rest = self.pipe:read "*a"
  self.pipe:close()
  return rest
end

function standbys.kill_all()
  for copy in pairs(running) do copy:stop "KILL" end
end

return standbys
