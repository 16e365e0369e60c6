-- The topics that a job creates for itself, on either backend.
local check = require "sediment.base.check"
local dead_letters = require "sediment.job.dead_letters"
local tasks = require "sediment.scheduler.tasks"

local internal_topics = {}

local function cluster() return require "sediment.kafka.internal_topics" end

--- As store:topic with a config.
---@param store any
---@param name string
---@param config table
---@return any, string?, string?
function internal_topics.define(store, name, config)
  if check.is_local_store(store) then return tasks.define_topic(store, name, config) end
  return cluster().define(store, name, config)
end

--- As store:kv.
---@param store any
---@param name string
---@param options? sediment.kv_options
---@return sediment.table?, string?, string?
function internal_topics.kv(store, name, options)
  if check.is_local_store(store) then return store:kv(name, options) end
  return cluster().kv(store, name, options)
end

--- As dead_letters.open.
---@param run sediment.job.run
---@param name string
---@return sediment.dead_letters?, string?, string?
function internal_topics.dead_letters(run, name)
  if not check.is_local_store(run.options.store) then
    local topic, message, code = cluster().define(run.options.store, name, {})
    if not topic then return nil, message, code end
  end
  local store = run.committer.script_store
  return dead_letters.open(store, name, run.host.notify, run.script.exactly_once)
end

return internal_topics
