-- Whether the log can rebuild a job's tables. What the job itself knows of that is one word of its
-- record, `incomplete`. Once set, it stays until the job starts again.
local errors = require "sediment.base.errors"
local partitions = require "sediment.job.input.partitions"

local rebuild = {}

rebuild.EXPLANATIONS = {
  [true] = "it was kept after input records had been removed, or it includes a former input or " ..
    "records that the job has not written",
  skipped = "--from has skipped records, which a rebuild would count",
  hooks = "on_tick or on_done has written to them; such rows survive starting again only in a " ..
    "table with keep = true, whose job needs an on_reset",
}

--- Returns "skipped" if the log has a record before the offset from which the tables were built.
---@param run sediment.job.run
---@param positions sediment.job.position_map
---@return "skipped"?
function rebuild.skipped(run, positions)
  for _, input in ipairs(run.positions.inputs) do
    local at = partitions.find(positions, input)
    local first = math.min(at and at.first or 0, input.log_end)
    -- The job must start even if the records that it skips cannot be read.
    local is_gap = first <= input.start or input.may_have_gaps
      and errors.catch(input.has_record, input.start, first, run.script.isolation) == false
    if not is_gap then return "skipped" end
  end
end

--- Returns which of the records that a state has counted are no longer in a partition, or nil. A
--- log that cannot be read proves nothing, and must not keep --from from getting past it.
---@param run sediment.job.run
---@param input sediment.job.partition
---@param at? sediment.job.position
---@return string?
function rebuild.find_deleted(run, input, at)
  if at and errors.catch(partitions.replaced, input, at) then return nil end
  return (errors.catch(partitions.loss, input, at and at.first or 0, run.script.rebuild == false))
end

--- Returns "hooks" if the tables have rows that no record has caused. A job whose `on_record`
--- writes nothing keeps only notes about its external output in them.
---@param script table
---@param past sediment.job.history
---@return "hooks"?
function rebuild.hooks(script, past)
  if script.on_reset or not script.is_declared then return nil end
  if past.wrote and (past.ticked or past.donewrote) then return "hooks" end
end

return rebuild
