-- Stops a job before it first writes a table that the job of another group has written. The usual
-- cause is a script that has got another group, and would now count its input a second time.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"
local job_topic = require "sediment.metadata.job_topic"
local offsets = require "sediment.local.offsets"
local stop = require "sediment.job.commit.stop"
local topic_marks = require "sediment.job.commit.topic_marks"

local other_writers = {}

local WRITTEN = "the job of group %s has written table '%s', which may count these records already"
local RESUME = "group = %q in the script resumes that job; the options need that group deleted"

---@class sediment.job.writer
---@field group string
---@field facts sediment.job.commit its record, or one of its commits
---@field is_gone boolean its group was deleted, or its job no longer opens the table

local function has_written(facts, name, topic)
  if not job_commit.set_of(facts.outputs)[name] then return false end
  local mark = job_commit.map_of(facts.own)[name]
  return not mark or select(2, topic_marks.update(topic, mark, function() return 0 end, true))
end

local function has_commits(store, name)
  local group = errors.unless("not_found", store.group, store, name)
  return group ~= nil and next(group.offsets) ~= nil
end

-- The record of a deleted group remains after another job has taken its table over, so only the
-- newest one describes the rows.
local function add_table_jobs(writers, run, target)
  local store = run.options.store
  for _, record in ipairs(errors.unless("unauthorized", job_topic.newest_first, store) or {}) do
    local group = record.group
    local facts = group ~= run.options.group and job_commit.parse_record(record.value)
    if facts and has_written(facts, target.name, target.topic) then
      local has_table = facts.resetting or job_commit.map_of(facts.own)[target.name]
      local is_gone = not (has_table and has_commits(store, group))
      table.insert(writers, { group = group, facts = facts, is_gone = is_gone })
    end
  end
end

-- A job with a checkpoint has no record. On a cluster, finding its commits would take a request for
-- each group.
local function add_checkpoint_jobs(writers, run, target)
  for group, known in pairs(errors.must(offsets.all(run.options.store))) do
    local _, by_partition = next(known.topics)
    local facts = by_partition and job_commit.parse(select(2, next(by_partition)).metadata)
    local is_other = facts and not facts.serial and group ~= run.options.group
    local has_state_there = facts and is_other and job_commit.map_of(facts.own)[target.name]
    if has_state_there and has_written(facts, target.name, target.topic) then
      table.insert(writers, { group = group, facts = facts, is_gone = false })
    end
  end
end

local function find_writers(run, target)
  local writers = {}
  add_table_jobs(writers, run, target)
  if not run.is_cluster then add_checkpoint_jobs(writers, run, target) end
  return writers
end

--- Returns the group of another job that still has the table, if there is one.
---@param run sediment.job.run
---@param target { name: string, topic: sediment.topic }
---@return string?
function other_writers.find_present(run, target)
  for _, writer in ipairs(find_writers(run, target)) do
    if not writer.is_gone then return writer.group end
  end
  return nil
end

--- Returns the option `from` of the job's present start, if it had one.
---@param run sediment.job.run
---@return any
function other_writers.from_of(run)
  return run.options.from or run.options.emptied and run.options.emptied.from
end

--- Call it before the job's first write to a table that has records. It raises unless no other job
--- has written those, or all such jobs are gone and the run has an option that accepts the table.
---@param run sediment.job.run
---@param target sediment.job.target
---@return sediment.job.commit? facts of a job from which this one takes the table over
function other_writers.check(run, target)
  local writers = find_writers(run, target)
  if not writers[1] then return nil end
  local function reason(writer) return WRITTEN:format(check.shown(writer.group), target.name) end
  for _, writer in ipairs(writers) do
    if not writer.is_gone then stop.for_other_group(reason(writer), RESUME:format(writer.group)) end
  end
  local has_option = run.options.keep_state or other_writers.from_of(run)
  if not has_option then stop.for_other_group(reason(writers[1])) end
  return writers[1].facts
end

return other_writers
