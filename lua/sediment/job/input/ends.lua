-- Where a job's inputs end at one moment, and whether it has got there. Failures are raised as
-- error objects.
local errors = require "sediment.base.errors"

local must = errors.must

local ends = {}

---@alias sediment.job.offsets table<string, table<integer, integer>>

---@param topics table<string, sediment.topic>
---@return sediment.job.offsets
function ends.of(topics)
  local all = {}
  for name, topic in pairs(topics) do
    all[name] = {}
    for p = 0, must(topic:partitions()) - 1 do all[name][p] = must(topic:latest(p)) end
  end
  return all
end

--- A partition without a position has not been read.
---@param goal sediment.job.offsets
---@param positions sediment.job.offsets
---@return boolean
function ends.reached(goal, positions)
  for name, partitions in pairs(goal) do
    for p, log_end in pairs(partitions) do
      if ((positions[name] or {})[p] or 0) < log_end then return false end
    end
  end
  return true
end

--- The offsets that a group has committed, and for the other partitions those of `known`.
---@param store sediment.store
---@param group string
---@param known sediment.job.offsets it is changed
---@return sediment.job.offsets
function ends.with_commits(store, group, known)
  local found, message, code = store:group(group)
  for name, commits in pairs(code == "not_found" and {} or must(found, message, code).offsets) do
    known[name] = known[name] or {}
    for p, commit in pairs(commits) do known[name][p] = known[name][p] or commit.offset end
  end
  return known
end

return ends
