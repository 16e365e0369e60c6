-- A queue adds its group to retention.groups, and would lose its backlog without that. So a program
-- or a file that defines the topic's groups does not replace that entry.
local lazy = require "sediment.base.lazy"

local Scheduler = lazy.require "sediment.scheduler"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local formatted = require "sediment.format.topic"
local offsets = lazy.require "sediment.local.offsets"
local queue_commit = require "sediment.metadata.queue_commit"
local retention_groups = require "sediment.topic.retention_groups"
local shortened = lazy.require "sediment.topic.shortened_retention"

local queue_holds = {}

local NAME = "retention.groups"

--- Returns the groups with those of the topic's queues added; nil if none is missing.
---@param store any
---@param topic string
---@param names string separated by commas
---@return string?
function queue_holds.added(store, topic, names)
  local config, missing = { [NAME] = names }, {}
  local existing = core.check_topic_name(topic) and core.peek_topic(store, topic)
  for _, group in ipairs(retention_groups.of(existing and existing:config() or {})) do
    local commits = not retention_groups.has(config, group) and offsets.of_group(store, group)
    local commit = commits and errors.catch(commits.get, commits, topic, 0)
    if commit and commit.metadata == queue_commit.METADATA then missing[#missing + 1] = group end
  end
  return missing[1] and (names == "" and "" or names .. ",") .. table.concat(missing, ",")
end

--- The configs for store:topic. Invalid ones are left for that call to reject.
---@param store any
---@param topic any
---@param given any
---@return any
function queue_holds.config(store, topic, given)
  local key = type(given) == "table" and type(topic) == "string"
    and (given.retention_groups and "retention_groups" or given[NAME] and NAME)
  if not key or not pcall(core.now, store) then return given end
  local is_valid, parsed = pcall(core.configs, { [key] = given[key] })
  local names = is_valid and queue_holds.added(store, topic, parsed[NAME])
  return names and check.copy_with(given, key, names) or given
end

local function checked(store, name, before, ok, topic, ...)
  if before then shortened.check(store, name, before, Scheduler.of(core.life(store))) end
  if not (ok and topic) then return ok, topic, ... end
  return true, formatted.attach(topic, formatted.watch(topic, core.declared_formats(topic)))
end

--- store:topic
function queue_holds.open_topic(store, name, given)
  local config = queue_holds.config(store, name, given)
  local before = config and shortened.before(store, name, config)
  return check.relay_to(2, "topic",
    checked(store, name, before, pcall(core.store.topic, store, name, config)))
end

return queue_holds
