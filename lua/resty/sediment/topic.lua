-- Topics in nginx: what is short goes straight to the plain topic; what waits, for records or for the disk, yields.
local append_async = require "sediment.local.append_async"
local check = require "sediment.base.check"
local follow = require "sediment.scheduler.follow"
local core = require "sediment.core"
local deferred = require "sediment.base.deferred"
local handle = require "resty.sediment.handle"
local phase = require "resty.sediment.phase"
local poller = require "sediment.scheduler.poller"

local copy_with = handle.copy_with
local Topic, plain_topic, relay, relay_to = handle.Topic, handle.plain_topic, handle.relay, check.relay_to

-- `plain` is the topic behind it, if it is open.
local function new(store, name, config, plain)
  local topic = setmetatable({
    store = store, name = name, given = config, plain = plain,
    flush_pollers = {},                   -- partition -> its poller
  }, Topic)
  if not plain then deferred.add(store, topic, 1) end
  return topic
end

handle.hand_on(Topic, core.topic, plain_topic, "earliest latest partitions offset_for_time segments config describe alter stats roll")
handle.hand_on(Topic, core.topic, plain_topic, "retain compact explain erase", phase.to_work)

function Topic:__tostring() return Topic.__name .. " (" .. self.name .. ")" end

-- ------------------------------------------------------------------------------------------------------------------- waiting for records

local function poller_of_records(self, topic, p)
  return poller.of_log(self.store, self.name, p, function() return not ngx.worker.exiting() and topic:latest(p) end)
end

-- topic:wait, yielding.
local function wait_yielding(self, topic, offset, timeout_ms, p)
  return poller.await(offset, timeout_ms, function() return topic:wait(offset, 0, p) end,
    function() return poller_of_records(self, topic, p or 0) end)
end

function Topic:wait(offset, timeout_ms, p)
  local topic, message, code = plain_topic(self, "wait")
  if not topic then return nil, message, code end
  offset, p = check.position(offset), check.position(p)
  check.timeout("wait", 2, timeout_ms, 2)
  if timeout_ms == 0 or phase.to_wait("wait", 2) == "block" then
    return relay("wait", pcall(core.topic.wait, topic, offset, timeout_ms, p))
  end
  return relay("wait", pcall(wait_yielding, self, topic, offset, timeout_ms, p))
end

function Topic:records(options)
  local topic = check.or_throw(plain_topic(self, "records"))
  if type(options) ~= "table" or options.follow ~= true or options.timeout_ms == 0 then
    return relay("records", pcall(core.topic.records, topic, options))
  end
  check.timeout("records", 1, options.timeout_ms, 2)
  if phase.to_wait("records{follow=true}", 2) == "block" then return relay("records", pcall(core.topic.records, topic, options)) end
  local next_record = relay_to(3, "records", pcall(core.topic.records, topic, copy_with(options, "timeout_ms", 0)))
  return follow(options, next_record, function(p) return topic:latest(p) end,
    function(offset, timeout_ms, p) return wait_yielding(self, topic, offset, timeout_ms, p) end)
end

-- ------------------------------------------------------------------------------------------------------------------------- durability

-- A thread of this process does the flush. Its tickets are numbers that grow.
local function poller_of_flushes(self, topic, p)
  return poller.of(self.flush_pollers, p, function(ticket)
    local durable, message = core.flush_poll(topic, p, ticket)
    return durable and ticket + 1 or not message and ticket
  end)
end

-- topic:flush, yielding. An exiting worker waits, too: it is about what was appended.
local function flush_yielding(self, topic, p, delete_before)
  local ticket, message, code = core.flush_begin(topic, p, delete_before)
  if not ticket then return nil, message, code end
  while true do
    local durable
    durable, message, code = core.flush_poll(topic, p, ticket)
    if durable or message then return durable, message, code end
    poller_of_flushes(self, topic, p):wait(ticket, math.huge)
  end
end

-- ... and what append_async has begun is done before, and told.
local function flush_all_yielding(self, topic, p)
  local done, message, code = append_async.flush(topic)
  if not done then return nil, message, code end
  return flush_yielding(self, topic, p)
end

function Topic:flush(p)
  local topic, message, code = plain_topic(self, "flush")
  if not topic then return nil, message, code end
  if phase.to_wait("flush", 2) == "block" then return relay("flush", pcall(core.topic.flush, topic, p)) end
  return relay("flush", pcall(flush_all_yielding, self, topic, p or 0))
end

-- The flushing thread deletes the records. The plain call then only returns the result, or the reason for a failure.
function Topic:delete_records(before, p)
  local topic, message, code = plain_topic(self, "delete_records")
  if not topic then return nil, message, code end
  local offset, partition = check.position(before), p == nil and 0 or check.position(p)
  if phase.to_wait("delete_records", 2) == "yield" and check.whole(offset) and check.whole(partition) then
    local latest = relay_to(3, "delete_records", pcall(core.topic.latest, topic, partition))
    if latest and offset <= latest then relay_to(3, "delete_records", pcall(flush_yielding, self, topic, partition, offset)) end
  end
  return relay("delete_records", pcall(core.topic.delete_records, topic, before, p))
end

-- ------------------------------------------------------------------------------------------------------------------------- appending

-- Whether an append is to be durable, and that must be waited for by yielding.
local function syncs(options, call)
  return type(options) == "table" and options.sync == true and phase.to_wait(call .. "{sync=true}", 3) == "yield"
end

-- Results of an append to partition `p`, once it is durable there.
local function synced(self, topic, p, offset, second)
  local durable, message, code = flush_yielding(self, topic, p)
  if durable then return offset, second end
  return append_async.undurable(offset, message, code)
end

-- By tail calls, which need no pcall: what they raise names the caller's line, since this file is not on the stack.
local plain_append, plain_append_batch, plain_append_async = core.topic.append, core.topic.append_batch, append_async.append

function Topic:append(key, value, options)
  local topic, message, code = plain_topic(self, "append")
  if not topic then return nil, message, code end
  if not syncs(options, "append") then return plain_append(topic, key, value, options) end
  local offset, p, why = relay_to(3, "append", pcall(core.topic.append, topic, key, value, copy_with(options, "sync", nil)))
  if not offset then return nil, p, why end
  return synced(self, topic, p, offset, p)
end

-- It waits for nothing, whatever its options: the pending object does.
function Topic:append_async(key, value, options)
  local topic, message, code = plain_topic(self, "append_async")
  if not topic then return nil, message, code end
  return plain_append_async(topic, key, value, options)
end

function Topic:append_batch(records, options)
  local topic, message, code = plain_topic(self, "append_batch")
  if not topic then return nil, message, code end
  if not syncs(options, "append_batch") then return plain_append_batch(topic, records, options) end
  local first, last, p = relay_to(3, "append_batch", pcall(core.append_batch, topic, records, copy_with(options, "sync", nil)))
  if not first then return nil, last, p end
  return synced(self, topic, p, first, last)
end

return { new = new }
