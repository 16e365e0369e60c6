-- Appends of a worker to a cluster. They go out by append_async, which never waits; who waits for the result lets other requests run.
local append_async = require "sediment.kafka.append_async"
local check = require "sediment.base.check"
local core = require "sediment.core"
local pending = require "sediment.topic.pending"
local transient = require "sediment.base.transient"

local appends = {}

local SLICE_MS = 200
local SETTLE_MS = 1000                    -- how long a topic that the producer does not know is asked for

appends.LATE = "append: timed out; the record may be in the log, or may reach it later"

-- librdkafka gives a record up within the store's time; a request that is on its way may keep it for longer.
local function wait_for(p, until_ms)
  while not p.is_done and core.monotonic_ms() < until_ms do
    local pulled, message, code = p.reports:pull(math.min(until_ms - core.monotonic_ms(), SLICE_MS))
    if not pulled then return nil, message, code end
  end
  if p.is_done then return pending.result_of(p) end
  return transient.fail(appends.LATE, "timeout")
end

-- Where too much is under way, there is room again in a moment. A topic that was made, or grew, is not known to the producer yet; it asks.
local function is_early(code, since)
  if code == "busy" then return true end
  return (code == "unknown_topic" or code == "unknown_partition") and core.monotonic_ms() - since < SETTLE_MS
end

local function no_room(message) return nil, message .. "; the record is not in the log", "timeout" end

local function pause(store)
  if store.scheduler:can_yield() then store.scheduler:sleep(10)
  else append_async.deliver(store.writer, 10) end
end

--- append: what it answers, when all replicas in sync have the record; by `until_ms` at the latest.
function appends.append(store, topic, key, value, options, until_ms)
  if type(options) == "table" and options.on_done ~= nil then check.refuse("append", 3, "unknown option 'on_done'", 1) end
  local since
  while true do
    local p, message, code = append_async.append(topic, key, value, options, true)
    if p then
      local offset
      offset, message, code = wait_for(p, until_ms)
      if offset then return offset, message end
    end
    since = code ~= "busy" and since or core.monotonic_ms()
    -- Sending a record again that may be in the log could duplicate it.
    if not is_early(code, since) or p and p.maybe_written then return nil, message, code end
    if core.monotonic_ms() >= until_ms then
      if code == "busy" then return no_room(message) end
      return nil, message, code
    end
    pause(store)
  end
end

--- What was begun is delivered, and told, or nil, message, code.
function appends.flush(store, ms) return pending.flush(append_async.reports(store.writer), ms) end

return appends
