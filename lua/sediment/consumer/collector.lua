-- Moves garbage collection from the middle of a poll to its start.
--
-- On a small heap, Lua 5.4 collects several times while one poll builds its list. The records
-- survive those collections and become old, which forces major collections. At the start of a poll,
-- the previous records are usually garbage and are freed without being traversed.
local core = require "sediment.core"

local collector = {}

local TABLE_BYTES, MIN_KB = 250, 16

--- Does the work that allocating these records would trigger, and credits it to the collector.
--- In Lua 5.4, the size of a step is added to the collector's debt, also if it is negative.
---@param count integer
---@param bytes integer
function collector.prepay(count, bytes)
  local kb = math.floor((count * TABLE_BYTES + bytes) / 1024)
  if kb < MIN_KB or _VERSION ~= "Lua 5.4" or not collectgarbage "isrunning" then return end
  core.pooled(collectgarbage, "step", kb)
  collectgarbage("step", -kb)
end

return collector
