-- Members, commits and subscriptions of consumer groups, for monitoring. It takes no group lock and
-- creates no file, so read access is enough and a frozen member cannot block it.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local group = require "sediment.local.group"
local groups = require "sediment.local.groups"
local mirror_status = require "sediment.admin.monitoring.mirror_status"
local retention_groups = require "sediment.topic.retention_groups"

local must = errors.must

local group_status = {}

---@class sediment.group_status
---@field members integer
---@field offsets table<string, table<integer, { offset: integer, metadata?: string }>> by topic
--- and partition
---@field subscribed? table<string, true> the topics of the live members
---@field mirrors? table<string, sediment.mirror_status> by topic, in a local store

-- In its target, a mirror commits only to carry its status, so those commits are no position.
---@param topics table
---@return sediment.group_status
local function of_commits(topics)
  local status = { members = 0, offsets = topics, subscribed = {} }
  for name, commits in pairs(topics) do
    local mirror = commits[0] and mirror_status.decode(commits[0].metadata)
    if mirror then
      status.mirrors = status.mirrors or {}
      status.mirrors[name] = mirror
      if mirror.role == "target" then topics[name] = nil end
    end
  end
  return status
end

---@param store sediment.store
---@return table<string, sediment.group_status>
local function of_local_store(store)
  local found, texts = groups.look(store), must(core.roster_scan(store))
  local all = {}
  for name, g in pairs(found) do
    if next(g.topics) then all[name] = of_commits(g.topics) end
  end
  for _, text in ipairs(texts) do
    local name, members = group.parse(text)
    for _, member in ipairs(members) do
      if must(core.roster_probe(store, name, member.slot, member.slot)) > 0 then
        local status = all[name] or { members = 0, offsets = {}, subscribed = {} }
        all[name], status.members = status, status.members + 1
        for _, topic in ipairs(member.topics) do status.subscribed[topic] = true end
      end
    end
  end
  return all
end

--- Every group that has a commit or a live member, by name.
---@param store sediment.store
---@return table<string, sediment.group_status>
function group_status.all(store)
  if check.is_local(store) then return of_local_store(store) end
  local all = {}
  for _, name in ipairs(must(store:groups())) do
    all[name] = errors.unless("not_found", store.group, store, name)
  end
  return all
end

---@param store sediment.store
---@param name string
---@return sediment.group_status
function group_status.of(store, name)
  if not check.is_local(store) then return must(store:group(name)) end
  local all = of_local_store(store)
  local status = all[name] or { members = 0, offsets = {} }
  if status.members == 0 then
    -- Members hold their slots even if the membership file is corrupt.
    status.members = must(core.roster_probe(store, name, 0, group.MOST - 1))
  end
  if status.members == 0 and not all[name] then groups.not_found(name) end
  return status
end

--- Divides the groups by the topics that they read or mirror, so that a pass over all topics need
--- not visit every group for each. A topic without groups has an empty table.
---@param all table<string, sediment.group_status>
---@return table<string, table<string, sediment.group_status>>
function group_status.by_topic(all)
  local by_topic = setmetatable({}, { __index = function(self, topic)
    self[topic] = {}
    return self[topic]
  end })
  for name, status in pairs(all) do
    for _, topics in ipairs { status.offsets, status.subscribed or {}, status.mirrors or {} } do
      for topic in pairs(topics) do by_topic[topic][name] = status end
    end
  end
  return by_topic
end

--- Returns the commits of each group that reads the topic. A group that is only subscribed to it
--- has an empty table.
---@param all table<string, sediment.group_status>
---@param topic string
---@return table<string, table> commits by group and partition
function group_status.readers(all, topic)
  local readers = {}
  for name, status in pairs(all) do
    local is_subscribed = status.subscribed and status.subscribed[topic]
    readers[name] = status.offsets[topic] or is_subscribed and {}
  end
  return readers
end

--- Makes a group count as a reader of the topic, and adds the group if it is missing.
---@param all table<string, sediment.group_status>
---@param name string
---@param topic string
function group_status.subscribe(all, name, topic)
  all[name] = all[name] or { members = 0, offsets = {}, subscribed = {} }
  all[name].subscribed[topic] = true
end

--- Subscribes the groups of retention.groups to the topic, since it waits for them even if they
--- have neither a member nor a commit.
---@param all table<string, sediment.group_status>
---@param topic string
---@param config table<string, any>
function group_status.add_awaited(all, topic, config)
  for _, name in ipairs(retention_groups.of(config)) do group_status.subscribe(all, name, topic) end
end

--- The topics whose partitions all count towards a group's lag, sorted.
---@param status sediment.group_status
---@return string[]
function group_status.topics(status)
  local names = {}
  for name in pairs(status.offsets) do names[#names + 1] = name end
  for name in pairs(status.subscribed or {}) do
    if not status.offsets[name] then names[#names + 1] = name end
  end
  table.sort(names)
  return names
end

--- Without a commit, lag counts from the log start, as in consumer:lag().
---@param commit? { offset: integer }
---@param log_start integer
---@param log_end integer
---@return integer
function group_status.lag(commit, log_start, log_end)
  return math.max(0, log_end - math.max(commit and commit.offset or 0, log_start))
end

return group_status
