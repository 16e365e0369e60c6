-- Tells the keys that the target's policy script has deleted from those that a side has lost.
--
-- A script deletes a key with an ordinary tombstone, which is later purged. So the absence of a key
-- proves nothing, and the key stays deleted if the mirror has sent its record. That is in doubt
-- only after a rollback of the source, which puts new records at offsets that count as mirrored.
-- Such a record is later than all that the mirror had read by then.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local script_deletions = {}

--- Whether a script has ever deleted a key or a segment in a partition. The cleaner saves that.
---@param target sediment.mirror.target
---@param p integer
---@return boolean
function script_deletions.have_occurred(target, p)
  if target.is_cluster then return false end
  return (errors.must_all(core.has_script_deleted(target.log.topic, p)))
end

--- Whether a script may have deleted keys in a partition without leaving their tombstones.
---@param target sediment.mirror.target
---@param p integer
---@return boolean
function script_deletions.may_be_traceless(target, p)
  if not script_deletions.have_occurred(target, p) then return false end
  return target:may_have_purged(p) or target.log:earliest(p) > 0
end

--- Whether one of the two functions above is true for any partition.
---@param target sediment.mirror.target
---@param test fun(target: sediment.mirror.target, p: integer): boolean
---@return boolean
function script_deletions.in_any_partition(target, test)
  for p = 0, target.log:count() - 1 do
    if test(target, p) then return true end
  end
  return false
end

--- Returns a test of whether a record of the source may have been written after a rollback, and
--- therefore skipped. Returns nil unless the source is in doubt and a script has deleted keys.
---@param session sediment.mirror.session
---@return (fun(p: integer, offset: integer, timestamp: integer): boolean)?
function script_deletions.unsent_test(session)
  local progress, target = session.progress, session.target
  if not progress.doubt_ms then return nil end
  if not script_deletions.in_any_partition(target, script_deletions.have_occurred) then
    return nil
  end
  -- A mirrored record can be later than the last one, if their timestamps are out of order.
  local read_ms = math.min(progress.doubt_ms, target:tombstone_horizon())
  return function(p, offset, timestamp)
    local part = progress.partitions[p]
    if not part.doubt_end then return timestamp > progress.doubt_ms end -- 0.8.0 has saved it.
    return offset < part.doubt_end and timestamp > math.max(part.doubt_last_ms or -1, read_ms)
  end
end

return script_deletions
