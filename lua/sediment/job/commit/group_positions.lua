-- The positions of a job without a state. It reads as a member of its consumer group, if it has
-- one, and commits the group's offsets.
local errors = require "sediment.base.errors"

---@class sediment.job.group_positions
---@field run sediment.job.run
local GroupPositions = {}
GroupPositions.__index = GroupPositions

local function allow_missed_deletions(run)
  local consumer, keep_state = run.source.consumer, run.options.keep_state
  if not consumer then return end
  function consumer.backend.on_missed(reason)
    if keep_state then run.notify(reason .. "; continuing", "warning") end
    return keep_state
  end
end

-- Like Kafka's tools, it does not move a group that is in use.
local function move(run)
  local name = run.source.group
  if not name then return run.source:seek(run.from) end
  local group = errors.must(run.options.store:group(name))
  if group.members ~= 1 or group.members_estimated then
    errors.fail("busy", "group '%s' has other members; stop them before using --from", name)
  end
  run.source:seek(run.from)
  run.host.on_moved(name, group.offsets)
end

---@param run sediment.job.run
---@return sediment.job.group_positions
function GroupPositions.open(run)
  allow_missed_deletions(run)
  if run.from ~= nil then move(run) end
  return setmetatable({ run = run }, GroupPositions)
end

--- Whether a run that does not follow has read enough, although its last read returned records.
---@return boolean
function GroupPositions:is_at_end() return self.run.source:is_done() end

---@param topic string
---@param p integer
---@return integer?
function GroupPositions:committed(topic, p) return self.run.source:committed(topic, p) end

--- A job without state continues past deleted records, since that limit was asked for.
---@return boolean
function GroupPositions.needs_each_record() return false end

---@param handled? sediment.job.offsets
function GroupPositions:commit(handled)
  local source = self.run.source
  local _, message, code = errors.catch(source.commit, source, handled)
  if message then errors.fail(code, "the commit failed: " .. message) end
end

return GroupPositions
