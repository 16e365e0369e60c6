-- Warns once about each output topic of an exactly-once job that is likely to be wrong.
local errors = require "sediment.base.errors"

local output_warnings = {}

local IS_INPUT = "warning: the job writes to topic '%s', which it also reads; " ..
  "list its input topics in the script's `from`"
local HAS_RECORDS = "warning: group '%s' has no commits of this job, but its output topic '%s' " ..
  "already has records; if the job has run before, it may now repeat them"
local IS_REPEATED = "warning: --from starts the job again, but its output topic '%s' still has " ..
  "the records of earlier runs; counters in it may count records twice"
local EXPIRED = "warning: the job dates records of topic '%s' further back than its " ..
  "retention.ms, so they may be deleted at once; raise that, or omit the timestamp"
local REJECTED = "warning: a write through the job's store from another coroutine was rejected"
local IS_VAGUE = "warning: if_offset = -1 cannot tell apart the uncommitted writes of a key in " ..
  "table '%s'; read the key's entry before each conditional write, and compare its value"
local SKEW = "warning: another writer has changed table '%s' after a transaction of the job had " ..
  "read it; to get `conflict` instead, let the transaction write the keys that it depends on"

-- On a cluster, aborted transactions take up offsets too.
local function has_records(topic, is_cluster)
  for p = 0, errors.must(topic:partitions()) - 1 do
    if errors.must(topic:latest(p)) > errors.must(topic:earliest(p)) then
      if not is_cluster then return true end
      local iterate, state = topic:records { partition = p }
      if iterate(state) then return true end
    end
  end
  return false
end

--- A job may lack the permission to read its output.
---@param topic sediment.topic
---@param is_cluster any
---@return boolean
function output_warnings.may_have_records(topic, is_cluster)
  return errors.catch(has_records, topic, is_cluster) ~= false
end

--- Returns a function to call before and after each transaction.
---@param run sediment.job.once
---@return fun()
function output_warnings.new(run)
  local checked, is_default_input, is_vague, has_expired = {}, {}, {}, {}
  for _, name in ipairs(run.script.reads) do is_default_input[name] = not run.script.from end
  local has_warned, has_skew = false, {}
  return function()
    if run.outbox.has_rejected and not has_warned then run.notify(REJECTED) end
    has_warned = run.outbox.has_rejected or false
    for name, target in pairs(run.outbox.targets) do
      if target.has_vague_condition and not is_vague[name] then
        is_vague[name] = true
        run.notify(IS_VAGUE:format(name))
      end
      if target.has_skew and not has_skew[name] then
        has_skew[name] = true
        run.notify(SKEW:format(name))
      end
      if target.has_expired and run.windows.list[1] and not has_expired[name] then
        has_expired[name] = true
        run.notify(EXPIRED:format(name))
      end
      if target.has_output and not checked[name] then
        checked[name] = true
        if is_default_input[name] then run.notify(IS_INPUT:format(name)) end
        local warning = run.lacks_commits and HAS_RECORDS:format(run.options.group, name)
          or run.repeats_output and run.history.reads[name] and not target.has_windows
          and IS_REPEATED:format(name)
        if warning and output_warnings.may_have_records(target.topic, run.cluster) then
          run.notify(warning)
        end
      end
    end
  end
end

return output_warnings
