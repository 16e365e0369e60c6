-- The metadata with which a queue commits its group's offsets. It shows that the group is a
-- queue's, also while no worker runs.
local queue_commit = { METADATA = "queue 1" }

--- The topics on which a group has a queue, sorted.
---@param topics table<string, table<integer, table>> its commits, by topic and partition
---@return string[]
function queue_commit.topics(topics)
  local names = {}
  for name, commits in pairs(topics) do
    if commits[0] and commits[0].metadata == queue_commit.METADATA then names[#names + 1] = name end
  end
  table.sort(names)
  return names
end

return queue_commit
