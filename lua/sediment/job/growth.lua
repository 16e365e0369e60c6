-- After partitions were added, a key's records are in several of them, and only their timestamps
-- give their order. Only a local store knows that. Failures are raised as error objects.
local core = require "sediment.core"
local merge = require "sediment.job.merge"
local must = require("sediment.base.check").or_throw

local SEVERAL = "warning: topic '%s' has gained partitions, so the job may get a key's old " ..
  'record after its new one; set order = "timestamp"'

--- Makes the run merge the partitions of such a topic. Call it between two reads.
---@param run table from job/runner.lua
return function(run)
  local source, name = run.source, run.script.reads[1]
  if source.is_merged or run.has_grown or not source.is_local then return end
  for other, topic in pairs(source.topics) do
    if select(2, core.next_partition(topic)) then run.has_grown, name = true, other end
  end
  if not run.has_grown then return end
  -- A script may rely on getting one topic before another.
  if run.script.reads[2] then return run.host.notify(SEVERAL:format(name)) end
  must(source:resume_all())
  if not source.ends[name] then must(source:note_end()) end
  source = merge(source, run.script, run.options.follow, run.host.pace)
  source.idle_ms = 0 -- A key's older record is in the log before its newer one.
  run.source, run.committer.source, run.expiry.source = source, source, source
end
