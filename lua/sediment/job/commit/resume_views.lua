-- Starts a job with views, which either resumes or rebuilds them.
local decide = require "sediment.job.commit.decision"
local partitions = require "sediment.job.input.partitions"

local NO_COMMITS = "the group has no commits of this script in topic '%s'"

local function gather(job, saved, is_moved)
  local run, positions = job.run, saved.positions
  local facts = { has_views = true, has_from = run.from ~= nil, is_moved = is_moved }
  local is_same_script = job.record.newest.views == run.script.plan.code
  facts.obstacle = run.views:open() or run.interruption
  if is_moved or facts.has_from then return facts end
  for _, topic in ipairs(run.script.reads) do
    local has_commits = is_same_script and positions[topic] and not job:lacks_commits(topic)
    facts.obstacle = facts.obstacle or not has_commits and NO_COMMITS:format(topic)
  end
  facts.obstacle = facts.obstacle or run.positions:obstacle(saved)
  return facts, saved
end

-- A rebuild reads the tables instead of their logs. It would reach the keys of unread records
-- late, so the job also reads those where it can.
local function rebuild_views(run, reason, saved)
  local unread = {}
  for _, input in ipairs(saved and run.positions.inputs or {}) do
    local at = not run.script.views[input.topic] and partitions.find(saved.positions, input)
    local is_valid = at and at.offset >= input.start and not partitions.obstacle(input, at, 0)
    if is_valid then partitions.set(unread, input.topic, input.partition, at) end
  end
  return { action = "start again", reason = reason, from = "latest", unread = unread }
end

---@param job sediment.job.table_job
---@param saved table what the last commit has saved
---@param is_moved boolean whether a seek has set a position
---@return sediment.job.start
return function(job, saved, is_moved)
  local facts, usable = gather(job, saved, is_moved)
  local action, reason = decide(facts)
  if reason then return rebuild_views(job.run, reason, usable) end
  return { action = action, saved = usable }
end
