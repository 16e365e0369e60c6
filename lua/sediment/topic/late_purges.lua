-- Finds the purges that the purge floor of a local partition cannot announce. A reader that begins
-- at or below the floor saves their count with it. csrc/log/late_purges.h has the rule.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local late_purges = {}

--- Returns the present count.
---@param topic any a topic or a standalone partition
---@param p integer
---@return integer
function late_purges.count(topic, p) return (errors.must_all(core.late_purges(topic, p, 0))) end

--- Whether a tombstone from an offset on may have been purged late since the count was `seen`.
---@param topic any a topic or a standalone partition
---@param p integer
---@param offset integer
---@param seen integer
---@return boolean
function late_purges.has_missed(topic, p, offset, seen)
  local _, purged_end = errors.must_all(core.late_purges(topic, p, seen))
  return offset < purged_end
end

--- Returns a count as positions and commits save it, which is not at all if it is 0.
---@param count? integer
---@return integer?
function late_purges.to_save(count) return count ~= 0 and count or nil end

return late_purges
