-- The input record that a script is handling. The script may add another table to a window, with
-- the time from the payload, so this one decides whether that is a new event.
local last_header = require "sediment.base.last_header"
local must = require("sediment.base.check").or_throw
local renewal = require "sediment.base.renewal"

local input = {}

local UNMARKED = "warning: %s-%d@%.0f has no deadline, unlike other records of its topic; if a "
  .. "program calls expire(key, false) on a store:table, windows count that as an event, so it "
  .. "should use store:kv"

--- Returns the record as it came, without its formats, or nil in a hook.
---@param run table from job/runner.lua
---@return table?
function input.record(run)
  local span = run.calling
  return span and run.source.buffer:record(run.committer.index, span.topic, span.partition) or nil
end

--- Returns the input topics that have keys with a deadline, as a set, or false if there is none.
---@param source table
---@return table<string, true>|false
function input.expiring_topics(source)
  local topics = {}
  for name, topic in pairs(source.is_local and source.topics or {}) do
    topics[name] = must(topic:config())["key.expiry"] or nil
  end
  return next(topics) ~= nil and topics
end

--- Whether `expire` has repeated the record. Warns once of a record for which that is unknown.
---@param set sediment.window.set
---@return boolean
function input.is_renewal(set)
  local run, headers = set.outliers.run, set.headers or nil
  local record = renewal.header(headers) and input.record(run)
  if record then return renewal.of(record) end
  if set.has_unmarked or run.host.is_quiet or not run.calling then return false end
  if last_header(headers, "sediment.expires") then
    set.expiring = set.expiring or {}
    set.expiring[run.calling.topic] = true
    return false
  end
  if not (set.expiring and set.expiring[run.calling.topic]) then return false end
  record = input.record(run)
  if record and record.value then
    set.has_unmarked, set.expiring = true, false
    run.host.notify(UNMARKED:format(record.topic, record.partition, record.offset))
  end
  return false
end

return input
