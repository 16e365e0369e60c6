-- How a checkpoint commits together with a transaction. It is first saved as a proposal with a
-- unique token. The transaction commits the group's offsets with that token in their metadata, and
-- the proposal then replaces the checkpoint. Failures are raised as error objects.
local core = require "sediment.core"
local crash_points = require "sediment.base.crash_points"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"

local must = errors.must

local proposal = {}

local serial = 0

local function new_token()
  serial = serial + 1
  local seed = ("%.0f %.0f %d %s"):format(core.wall_ms(), core.monotonic_ms(), serial, tostring {})
  local digest = core.digest("", { { value = seed } })
  return (digest:gsub("%W", function(byte) return ("%02x"):format(byte:byte()) end))
end

--- Promotes or removes the proposal that an interrupted run has left.
---@param run sediment.checkpoint
function proposal.settle(run)
  if not run.location.commits then return end
  local file = run.file
  file:select(true)
  local loaded, message, code = file:load(true)
  if code ~= "not_found" and code ~= "corrupt" then must(loaded, message, code) end
  if loaded and job_commit.has_token(run.location.commits(), file:decode({}).token) then
    -- The run may have been killed before its transaction was durable.
    local consumer = assert(run.group_offsets).consumer
    if consumer then must(consumer:commit({}, { sync = true })) end
    must(file:promote())
  elseif code ~= "not_found" then
    must(file:remove())
  end
  file:select(false)
end

---@param run sediment.checkpoint
---@param extra table more metadata for the checkpoint
---@param transact fun(token: string)
function proposal.commit(run, extra, transact)
  extra.token = new_token()
  run.file:select(true)
  run:write(extra)
  must(run.file:await_backups())
  crash_points.reach "job.proposed"
  transact(extra.token)
  crash_points.reach "job.committed"
  must(run.file:promote())
end

return proposal
