-- One round of updating a table: count the partitions, take a cut, read each partition up to it,
-- and publish. The followers are memory/follower.lua, shared/readonly.lua and
-- kafka/table/follower.lua.
local sync = require "sediment.table.update.sync"
local transient = require "sediment.base.transient"

--- Followers keep their own fields in it too.
---@class sediment.table.update.round
---@field tbl table
---@field cut? sediment.table.cut
---@field first? integer the partition to start with
---@field gap_in? integer the last partition in which an offset had no record
---@field may_lack_successors? boolean a removed record may have a successor past the cut
---@field has_renewed? boolean
---@field outdated_cut? sediment.table.cut the one that was renewed
---@field [string] any

--- The functions return true, false if the round must start again, or nil, message, code.
---@class sediment.table.follower : sediment.table.partition_follower
---@field begin fun(round: table, count: integer): ...
---@field cut fun(round: table, count: integer): ... returns the cut instead of true
---@field enter? fun(round: table, p: integer): ... before each partition
---@field publish fun(round: table, count: integer): ...
--- Gets the results of each attempt, and returns those that count.
---@field conclude fun(round: table, done: boolean?, message: string?, code: string?): ...

local function read_partitions(round, follower, count)
  local first = round.first or 0
  for i = first, first + count - 1 do
    local done, message, code = true, nil, nil ---@type boolean?, string?, string?
    if follower.enter then done, message, code = follower.enter(round, i % count) end
    if done then done, message, code = sync.partition(round, i % count, follower) end
    if not done then return done, message, code end
  end
  return true
end

local function attempt(round, follower)
  local count, message, code = round.tbl.topic:partitions()
  if not count then return nil, message, code end
  local done, cut
  done, message, code = follower.begin(round, count)
  if not done then return done, message, code end
  cut, message, code = follower.cut(round, count)
  if not cut then return cut, message, code end
  assert(#cut == count or #cut == 0, "a cut must cover every partition or none")
  round.cut = cut
  done, message, code = read_partitions(round, follower, count)
  if not done then return done, message, code end
  -- Publishing now could show a key as absent. Renewing only once lets a busy topic finish.
  if round.may_lack_successors and not round.has_renewed then
    round.has_renewed, round.outdated_cut = true, cut
    return false
  end
  return follower.publish(round, count)
end

---@param round sediment.table.update.round
---@param follower sediment.table.follower
---@return true?, string?, string?
return function(round, follower)
  for _ = 1, sync.TRIES do
    local done, message, code = follower.conclude(round, attempt(round, follower))
    assert(done ~= nil or message, "a failed round must have a message")
    if done ~= false then return done, message, code end
  end
  return transient.fail(sync.OVERTAKEN, "busy")
end
