-- Rejects the load of a topic that something else writes, since a load would replace or delete
-- that owner's rows. Every rule goes by what the owner has saved, and none writes to the store.
-- On a cluster, groups and internal topics that the user may not read are skipped.
local check = require "sediment.base.check"
local core = require "sediment.core"
local dict_topic = require "sediment.table.kv.dict_topic"
local errors = require "sediment.base.errors"
local group_status = require "sediment.admin.groups.group_status"
local job_owner = require "sediment.command.load.job_owner"
local lazy = require "sediment.base.lazy"
local mirror_owners = require "sediment.command.load.mirror_owners"
local shell = require "sediment.base.shell"

local queue_layout = lazy.require "sediment.queue.state.layout"
local queues = lazy.require "sediment.admin.monitoring.queues"

local owners = {}

local RESERVED = "'%s' is reserved: names that begin with __ belong to Sediment and Kafka"
local QUEUE_STATE = "'%s' is the state of the queue of group '%s' on topic '%s'; load another table"
local OF_JOB = "'%s' is %s of the job %s, so %s that job's input instead. If the job is gone "
  .. "for good, run `sediment groups %s --delete`"
local ROLES = { view = "a view", memo = "the memo of a view", output = "a table or an output" }
local UNREADABLE_VIEW = "'%s' belongs to a job, and its reads raise errors, so load its input "
  .. "instead. If no job has it any more, delete the topic"
local OF_RUNNING_MIRROR = "'%s' is the target of %s, which is running; load the mirror's source "
  .. "instead, or retire the mirror and pass --force"
local OF_MIRROR = "'%s' is the target of %s, so load the mirror's source instead. If the mirror is "
  .. "retired, pass --force"

---@param store sediment.store a local one
---@param name string
local function reject_dict(store, name)
  local topic = errors.unless("unknown_topic", core.peek_topic, store, name)
  errors.must(dict_topic.check_not_dict(name, topic))
end

---@param store sediment.store a local one
---@param name string
local function reject_queue_state(store, name)
  if not name:find "%.state$" then return end
  for _, queue in ipairs(queues.list(store)) do
    if queue_layout.topic_name(queue.topic, queue.group, "state") == name then
      errors.fail("policy", QUEUE_STATE, name, queue.group, queue.topic)
    end
  end
end

--- A view keeps its status when its job is gone, and nobody could read the loaded rows.
---@param store sediment.store
---@param name string
local function reject_unreadable_view(store, name)
  local status = job_owner.view_status(store, name)
  if status ~= "none" and status ~= "ready" then errors.fail("policy", UNREADABLE_VIEW, name) end
end

---@param store sediment.store
---@return table<string, sediment.group_status>
local function read_groups(store)
  if check.is_local(store) then return group_status.all(store) end
  local groups = {}
  for _, name in ipairs(errors.unless("unauthorized", store.groups, store) or {}) do
    local status, message, code = store:group(name)
    local is_hidden = code == "not_found" or code == "unauthorized"
    if not is_hidden then groups[name] = errors.must(status, message, code) end
  end
  return groups
end

---@param mirror sediment.load.mirror
---@return string
local function describe_mirror(mirror)
  local status = mirror.status
  if status then return ("the mirror '%s' from %s"):format(status.name, status.peer) end
  local description = "a mirror"
  if mirror.topic then description = ("a mirror of topic '%s'"):format(mirror.topic) end
  if mirror.source_id == "" then return description end
  return ("%s with the source id '%s'"):format(description, mirror.source_id)
end

---@param mirrors sediment.load.mirror[]
---@param name string
---@param given { force?: boolean }
local function reject_mirrored(mirrors, name, given)
  for _, mirror in ipairs(mirrors) do
    if mirror.is_running then
      errors.fail("policy", OF_RUNNING_MIRROR, name, describe_mirror(mirror))
    end
  end
  if mirrors[1] and not given.force then
    errors.fail("policy", OF_MIRROR, name, describe_mirror(mirrors[1]))
  end
end

---@param name string
---@param group string
---@param role sediment.load.role
---@param verb string what to do with the input
local function reject_job(name, group, role, verb)
  errors.fail("policy", OF_JOB, name, ROLES[role], check.shown(group), verb, shell.word(group))
end

--- Raises a failure if a job keeps the topic as a view or a memo, since it would undo a write.
---@param store sediment.store
---@param name string
function owners.check_not_view(store, name)
  local group, role = job_owner.find(store, read_groups(store), name)
  if group and role and role ~= "output" then reject_job(name, group, role, "change") end
end

--- Raises a failure that names the owner of a topic, if it has one. The topic need not exist.
---@param store? sediment.store nil if that does not exist yet
---@param name string
---@param given { force?: boolean } `force` admits the target of a mirror that is not running
function owners.check(store, name, given)
  if name:find "^__" then errors.fail("policy", RESERVED, name) end
  if not store then return end
  if check.is_local(store) then
    reject_dict(store, name)
    reject_queue_state(store, name)
  end
  local groups = read_groups(store)
  local group, role = job_owner.find(store, groups, name)
  if group and role then reject_job(name, group, role, "load") end
  reject_unreadable_view(store, name)
  reject_mirrored(mirror_owners.list(store, groups, name), name, given)
end

return owners
