-- Where a job's inputs end at one moment, and whether it has got there.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"

local must = errors.must

local ends = {}

---@alias sediment.job.offsets table<string, table<integer, integer>>

local NONE = {}

--- A cluster is asked for all partitions at once.
---@param topic sediment.topic
---@param count? integer of partitions, if it is known
---@return table<integer, integer>
function ends.of_topic(topic, count)
  local by_partition = {}
  count = count or must(topic:partitions())
  if check.is_local(topic) then
    for p = 0, count - 1 do by_partition[p] = must(topic:latest(p)) end
    return by_partition
  end
  local list = must(require("sediment.kafka.core").ends(topic, count, true))
  return table.move(list, 1, count, 0, by_partition)
end

---@param topics table<string, sediment.topic>
---@return sediment.job.offsets
function ends.of(topics)
  local all = {}
  for name, topic in pairs(topics) do all[name] = ends.of_topic(topic) end
  return all
end

--- A partition without a position has not been read.
---@param goal sediment.job.offsets
---@param positions sediment.job.offsets
---@return boolean
function ends.reached(goal, positions)
  for name, partitions in pairs(goal) do
    local offsets = positions[name] or NONE
    for p, log_end in pairs(partitions) do
      if (offsets[p] or 0) < log_end then return false end
    end
  end
  return true
end

--- The offsets from the positions to the goal, in the partitions that have a position.
---@param goal sediment.job.offsets
---@param positions sediment.job.offsets
---@return integer
function ends.distance(goal, positions)
  local lag = 0
  for name, log_ends in pairs(goal) do
    for p, position in pairs(positions[name] or NONE) do
      lag = lag + math.max(0, (log_ends[p] or 0) - position)
    end
  end
  return lag
end

--- The offsets from the positions to the ends of the topics.
---@param topics table<string, sediment.topic>
---@param positions sediment.job.offsets
---@return integer
function ends.lag(topics, positions) return ends.distance(ends.of(topics), positions) end

--- Adds a group's committed offsets for the partitions that `known` lacks, and returns that.
---@param store sediment.store
---@param name string
---@param known sediment.job.offsets
---@return sediment.job.offsets
function ends.with_commits(store, name, known)
  local group = errors.unless("not_found", store.group, store, name)
  if not group then return known end
  for topic, commits in pairs(group.offsets) do
    known[topic] = known[topic] or {}
    for p, commit in pairs(commits) do known[topic][p] = known[topic][p] or commit.offset end
  end
  return known
end

return ends
