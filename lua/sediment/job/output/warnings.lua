-- Warns once about each output topic of an exactly-once job that is likely to be wrong.
local errors = require "sediment.base.errors"

local must = errors.must

local output_warnings = {}

local HAS_RECORDS = "group '%s' has no commits of this job, but its output topic '%s' " ..
  "already has records; if the job has run before, it may now repeat them"
local IS_REPEATED = "--from starts the job again, but its output topic '%s' still has " ..
  "the records of earlier runs; counters in it may count records twice"
local EXPIRED = "the job dates records of topic '%s' further back than its " ..
  "retention.ms, so they may be deleted at once; raise that, or omit the timestamp"
local REJECTED = "a write through the job's store from another coroutine was rejected"
local IS_VAGUE = "if_offset = -1 cannot tell apart the uncommitted writes of a key in " ..
  "table '%s'; read the key's entry before each conditional write, and compare its value"
local SKEW = "another writer has changed table '%s' after a transaction of the job had " ..
  "read it; to get `conflict` instead, let the transaction write the keys that it depends on"

-- On a cluster, aborted transactions take up offsets too.
local function has_records(topic, is_cluster)
  for p = 0, must(topic:partitions()) - 1 do
    if must(topic:latest(p)) > must(topic:earliest(p)) then
      if not is_cluster then return true end
      local iterate, reader = topic:records { partition = p }
      if iterate(reader) then return true end
    end
  end
  return false
end

--- In an outage, it returns `if_unknown`. A job that may not read its output fails only after it
--- has seen offsets in use.
---@param topic sediment.topic
---@param is_cluster boolean
---@param if_unknown? boolean
---@return boolean?
function output_warnings.has_records(topic, is_cluster, if_unknown)
  local found, _, code = errors.catch(has_records, topic, is_cluster)
  if found ~= nil then return found end
  return code == "unauthorized" or if_unknown
end

-- Returns the warning for an output topic that already has records, if that is a reason for one.
local function repetition_warning(output, target)
  if output.lacks_commits then return HAS_RECORDS:format(output.run.options.group, target.name) end
  if not output.is_repeated or target.has_windows then return nil end
  if output.run.phase == "emptying" then return nil end
  local emptied = output.run.options.emptied
  if emptied and emptied.names[target.name] then return nil end
  return output.history.reads[target.name] and IS_REPEATED:format(target.name)
end

local function check_first_output(output, target)
  local run = output.run
  local warning = repetition_warning(output, target)
  if warning and output_warnings.has_records(target.topic, run.is_cluster) then
    run.notify(warning, "warning")
  end
end

--- Returns a function to call before and after each transaction.
---@param output sediment.job.output
---@return fun()
function output_warnings.new(output)
  local run, is_given, is_checked = output.run, {}, {}
  local function warn_once(format, name)
    local warning = format:format(name)
    if not is_given[warning] then run.notify(warning, "warning") end
    is_given[warning] = true
  end
  return function()
    if output.outbox.has_rejected then warn_once(REJECTED) end
    for name, target in pairs(output.outbox.targets) do
      if target.has_vague_condition then warn_once(IS_VAGUE, name) end
      if target.has_skew then warn_once(SKEW, name) end
      if target.has_expired and run.windows then warn_once(EXPIRED, name) end
      if target.has_output and not is_checked[name] then
        is_checked[name] = true
        check_first_output(output, target)
      end
    end
  end
end

return output_warnings
