-- On a cluster, an open transaction hides what a job has committed after its start. The job waits
-- for its tables to show those commits, or it would compute from old values.
local errors = require "sediment.base.errors"
local freshness = require "sediment.table.kv.freshness"
local transient = require "sediment.base.transient"

local own_commits = {}

local PATIENCE_MS = 10000
local HIDDEN = "an open transaction in topic '%s' may hide the job's last commit; run it again " ..
  "once that has ended"

-- Returns a message if the commits may still be hidden.
local function wait(outbox, tbl, outputs)
  if outbox.is_local or tbl.closed or tbl.time or not outputs[tbl.name] then return nil end
  local done, message, code = freshness.reach_ends(tbl, PATIENCE_MS, tbl.read_on)
  if code == "busy" then return transient.note(HIDDEN:format(tbl.name)) end
  errors.must(done, message, code)
end

--- Waits for a table that the script is opening.
---@param outbox sediment.job.outbox
---@param tbl table
---@param outputs table<string, true> the topics that the job has written
function own_commits.await(outbox, tbl, outputs)
  local message = wait(outbox, tbl, outputs)
  if message then outbox:fail(message) end
end

--- Waits for the tables that the script had opened before its outputs were known.
---@param outbox sediment.job.outbox
---@param outputs table<string, true>
function own_commits.await_all(outbox, outputs)
  local tables = {} -- An update calls on_change, which may open another one.
  for tbl in pairs(outbox.tables) do tables[#tables + 1] = tbl end
  for _, tbl in ipairs(tables) do
    local message = wait(outbox, tbl, outputs)
    if message then errors.fail("busy", message) end
  end
end

return own_commits
