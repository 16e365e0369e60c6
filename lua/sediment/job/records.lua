-- Reads and writes the records that jobs keep about themselves in __sediment_jobs. Failures are
-- raised as error objects.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local internal_topics = require "sediment.job.internal_topics"
local job_topic = require "sediment.metadata.job_topic"
local waits = require "sediment.local.waits"

local records = {}

local must = errors.must

--- Creates the topic if it is missing.
---@param store any
---@param prefix string
---@return sediment.topic
---@return table<string, string> values by the rest of their key
function records.read(store, prefix)
  local topic = store:topic(job_topic.NAME)
    or must(internal_topics.define(store, job_topic.NAME, job_topic.CONFIG))
  local values = {}
  for _, key, value in topic:records { partition = 0 } do
    if key and key:sub(1, #prefix) == prefix then values[key:sub(#prefix + 1)] = value end
  end
  return topic, values
end

--- Returns when the record is durable.
---@param store any
---@param topic sediment.topic
---@param key string
---@param value string
function records.write(store, topic, key, value)
  local append = check.is_local_store(store) and waits.append or topic.append
  must(append(topic, key, value, { partition = 0, sync = true }))
end

return records
