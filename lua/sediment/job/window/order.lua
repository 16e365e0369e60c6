-- Windows need the records of several partitions in the order of time: read one after another, all
-- but the first partition would be late. Failures are raised as error objects.
local merge = require "sediment.job.merge"
local must = require("sediment.base.check").or_throw

local order = { NEEDS_MERGE = "needs_merge" }

local MARGIN_MS = 60000 -- The record must still be from the future when it leaves its queue.

--- Returns the source that a run with windows reads.
---@param run table from job/runner.lua
---@return table source
function order.source(run)
  local source, windows, count, grace = run.source, run.committer.windows, 0, 0
  for _, topic in pairs(source.topics) do count = count + must(topic:partitions()) end
  if count > 1 and not source.is_merged then
    must(source:resume_all())
    source = merge(source, run.script, run.options.follow, run.host.pace)
  end
  for _, window in ipairs(windows.list) do grace = math.max(grace, window.grace) end
  function source.is_from_future(timestamp)
    return timestamp > windows:at_most_now(timestamp) + grace + MARGIN_MS
  end
  return source
end

--- Raises NEEDS_MERGE if the only input has gained a partition. The run then begins again.
---@param source table
---@param spans table[]
function order.check(source, spans)
  for _, span in ipairs(source.is_merged and {} or spans) do
    if span.partition > 0 then must(nil, "partitions were added", order.NEEDS_MERGE) end
  end
end

return order
