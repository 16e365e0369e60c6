-- Moves a group's commit across offsets that have no records, such as those that a power failure
-- leaves. Otherwise retention could pass the commit of a group that has read everything, and its
-- next consumer would report a loss.
local errors = require "sediment.base.errors"

local gaps = {}

--- Notes that a read has found no record from `from` up to the share's position.
---@param backend table
---@param share table
---@param from integer
function gaps.note(backend, share, from)
  backend.gaps = backend.gaps or {}
  backend.gaps[share] = { from = from, to = share.position }
end

-- Returns whether the gap needs no further attention.
local function commit_gap(backend, share, gap)
  local commit = backend.commits:get(share.topic, share.partition, share.topic_id)
  if not commit or commit.offset < gap.from then return false end
  if commit.offset > gap.from then return true end
  local list = backend:prepare_commit {
    {
      topic = share.topic,
      partition = share.partition,
      offset = gap.to,
      metadata = commit.metadata,
    },
  }
  return backend.member:while_owned(list, function() return backend.commits:put(list) end)
end

local function is_outdated(backend, share, gap)
  local is_assigned = backend.by_topic[share.topic][share.partition] == share
  return not is_assigned or not share.position or share.position > gap.to
end

--- Commits the end of each gap whose start the program has committed. A poll does not depend on
--- that, so a failure is left to the next one.
---@param backend table
function gaps.commit(backend)
  for share, gap in pairs(backend.gaps) do
    if is_outdated(backend, share, gap) or errors.catch(commit_gap, backend, share, gap) then
      backend.gaps[share] = nil
    end
  end
  if not next(backend.gaps) then backend.gaps = nil end
end

return gaps
