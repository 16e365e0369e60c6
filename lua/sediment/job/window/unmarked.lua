-- On a store:table, `expire(key, false)` appends the value without the renewal's mark, because
-- released programs expect no header. Windows cannot tell that record from a new event, so they
-- warn of a record without a deadline in a topic that has records with one.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local input = require "sediment.job.window.input"
local last_header = require "sediment.metadata.last_header"

local unmarked = {}

local NONE = {}
local WARNING = "warning: %s-%d@%.0f has no deadline, unlike other records of its topic; windows "
  .. "count expire(key, false) of a store:table as an event, so use store:kv for that, and then "
  .. "give the window mixed_ttl = true"

--- Returns the input topics that have key.expiry, as a set, or false if there is none.
---@param source table
---@return table<string, true>|false
function unmarked.expiring_topics(source)
  local topics = {}
  for name, topic in pairs(source.is_local and source.topics or NONE) do
    topics[name] = errors.must(topic:config())["key.expiry"] or nil
  end
  return next(topics) ~= nil and topics
end

--- Call it for each record that is added, once the window is refreshed. Warns once per run.
---@param window table
---@param is_renewal boolean
function unmarked.check(window, is_renewal)
  local set = window.set
  local run = set.outliers.run
  if not run.calling then return end
  local topic, saved = run.calling.topic, window.expiring or NONE
  local is_expiring = saved[topic] or (set.expiring or NONE)[topic]
  if last_header(set.headers or nil, "sediment.expires") then
    if is_expiring or window.watermark == -math.huge then return end
    -- A cluster has no key.expiry, so only the windows can tell the next run.
    window.expiring = check.copy_with(saved, topic, true)
    return window.contents:set_header(window)
  end
  if is_renewal or set.has_unmarked or window.has_mixed_ttl then return end
  local record = is_expiring and input.record(run)
  if not (record and record.value) then return end
  set.has_unmarked = true
  run.host.notify(WARNING:format(record.topic, record.partition, record.offset))
end

return unmarked
