-- The consumer group of a job with a state. The job reads every partition by itself, and only
-- commits here.
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"
local sources = require "sediment.job.input.source"

local must = errors.must

local BUSY = "group '%s' is busy: a job with state cannot share it with other members"

---@class sediment.job.committed
---@field offset integer
---@field metadata? string
---@field purge_floor? integer
---@field late_purges? integer
---@field job? sediment.job.commit the metadata, if an exactly-once job has written it

---@alias sediment.job.commits table<string, table<integer, sediment.job.committed>>

---@class sediment.job.group
---@field store any
---@field name string
---@field member? table in a local store, a source that only commits
---@field client any what commits on a cluster
local Group = {}
Group.__index = Group

local function describe(self)
  local group = errors.unless("not_found", self.store.group, self.store, self.name)
  return group or { members = 0, offsets = {} }
end

--- On a cluster it does not join, because a killed member would block the next run until its
--- session expires.
---@param run sediment.job.run
---@return sediment.job.group
function Group.open(run)
  local store, name = run.options.store, assert(run.options.group)
  local self = setmetatable({ store = store, name = name }, Group)
  if describe(self).members > 0 then errors.fail("busy", BUSY, name) end
  if not run.is_cluster then
    self.member = sources.of_store(store, { topics = run.script.reads, group = name })
  else
    self.client = require "sediment.kafka.cluster_group"(store, name)
  end
  return self
end

---@return sediment.job.commits
function Group:commits()
  local commits = describe(self).offsets
  for _, partitions in pairs(commits) do
    for _, committed in pairs(partitions) do
      committed.job = job_commit.parse(committed.metadata)
    end
  end
  return commits
end

--- For a job without `exactly_once`.
---@param offsets sediment.job.offsets
function Group:commit(offsets)
  if self.member then return self.member:commit(offsets) end
  must(self.client:commit(offsets))
end

---@param tx sediment.transaction
---@param commits sediment.job.commits
function Group:commit_in(tx, commits)
  if not self.member then return tx:commit_offsets(self.client, commits) end
  self.member:assigned() -- It learns of added partitions.
  tx:commit_offsets(self.member.consumer, commits)
end

--- Makes the commits durable that a killed run has left.
function Group:sync()
  if self.member then must(self.member.consumer:commit({}, { sync = true })) end
end

function Group:close() (self.member or self.client):close() end

return Group
