-- One round of updating a table: count the partitions, take a cut, read each partition up to it,
-- and publish. What differs between tables is in a *follower*: memory/follower.lua,
-- shared/overlay/follower.lua, and that of a cluster's shared table.
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local sync = require "sediment.table.update.partition_sync"
local transient = require "sediment.base.transient"

--- Followers keep their own fields in it too.
---@class sediment.table.round
---@field tbl table
---@field cut? sediment.table.cut
---@field first? integer the partition to start with
---@field gap_in? integer the last partition in which an offset had no record
---@field may_lack_successors? boolean a removed record may have a successor past the cut
---@field has_renewed? boolean
---@field outdated_cut? sediment.table.cut the one that was renewed
---@field [string] any

--- The functions return true, or false if the round must start again.
---@class sediment.table.follower : sediment.table.partition_follower
---@field begin fun(round: table, count: integer): boolean
---@field cut fun(round: table, count: integer): sediment.table.cut|false
---@field enter? fun(round: table, p: integer): boolean before each partition
---@field publish fun(round: table, count: integer): boolean
--- Gets the result of each attempt, or nil and a failure's code. Returns the result that counts.
---@field conclude? fun(round: table, done: boolean?, code: string?): boolean?

local function read_partitions(round, follower, count)
  local first = round.first or 0
  for i = first, first + count - 1 do
    local p = i % count
    if follower.enter and not follower.enter(round, p) then return false end
    if not sync.partition(round, p, follower) then return false end
  end
  return true
end

local function attempt(round, follower)
  local count = failures.must(round.tbl.topic:partitions())
  if not follower.begin(round, count) then return false end
  local cut = follower.cut(round, count)
  if not cut then return false end
  assert(#cut == count or #cut == 0, "a cut must cover every partition or none")
  round.cut = cut
  if not read_partitions(round, follower, count) then return false end
  -- Publishing now could show a key as absent. Renewing only once lets a busy topic finish.
  if round.may_lack_successors and not round.has_renewed then
    round.has_renewed, round.outdated_cut = true, cut
    return false
  end
  return follower.publish(round, count)
end

--- Returns its failure.
---@param round sediment.table.round
---@param follower sediment.table.follower
---@return true?, string?, string?
return function(round, follower)
  local tbl = round.tbl
  local was_demanded = tbl.verified_ms == -math.huge
  for _ = 1, sync.TRIES do
    local done, message, code = failures.results(pcall(attempt, round, follower))
    assert(done ~= nil or message, "a failed round must have a message")
    if follower.conclude then done = follower.conclude(round, done, code) end
    if done == nil then return nil, message, code end
    if done then
      -- A table without records has verified all that it can.
      if was_demanded and tbl.verified_ms == -math.huge then
        tbl.verified_ms = core.monotonic_ms()
      end
      return true
    end
  end
  return transient.fail(sync.OVERTAKEN, "busy")
end
