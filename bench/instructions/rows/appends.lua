-- The rows that append to a topic.
local inputs = require "instructions.inputs"

local CALLS, BATCH = 2000, 100

-- The least that an event loop provides. A store then has the handles that it has in nginx.
local SCHEDULER = { wait = function() end, spawn = function() end }

local function new_topic(options)
  local store = inputs.open(options.scheduler)
  return assert(store:topic("t", { partitions = options.partitions }))
end

-- Each function takes a topic, and returns the call to count.
local function plain(topic)
  return function(key, value) return topic:append(key, value) end
end

local function with_number(topic)
  return function(key) return topic:append(key, 12.34) end
end

local function with_timestamp(topic)
  local time_ms = inputs.TIME_MS
  return function(key, value, i) return topic:append(key, value, { timestamp = time_ms + i }) end
end

local function with_headers(topic)
  return function(key, value)
    return topic:append(key, value, { headers = { source = "ecb", trace = key, try = 1 } })
  end
end

local function asynchronous(topic)
  return function(key, value) return topic:append_async(key, value) end
end

local function appends(call_of, options)
  return function() return inputs.for_each_key(CALLS, call_of(new_topic(options or {}))) end
end

local function batches()
  local topic, batch = new_topic {}, {}
  return inputs.for_each_key(CALLS, function(key, value)
    batch[#batch + 1] = { key = key, value = value }
    if #batch < BATCH then return true end
    local full = batch
    batch = {}
    return topic:append_batch(full)
  end)
end

local function floor()
  local write = require("probe").write
  return inputs.for_each_key(CALLS, function(key, value) return write(key, value) end)
end

local function row(name, beside, prepare)
  return { name = name, per = "record", beside = beside, prepare = prepare }
end

return {
  { name = "write floor", per = "record", prepare = floor, is_floor = true },
  row("append", "write floor", appends(plain)),
  row("append, 8 partitions", "append", appends(plain, { partitions = 8 })),
  row("append, number", "append", appends(with_number)),
  row("append, timestamp", "append", appends(with_timestamp)),
  row("append, 3 headers", "append", appends(with_headers)),
  row("append_batch of 100", "append", batches),
  row("append_async", "append", appends(asynchronous)),
  row("scheduled append", "append", appends(plain, { scheduler = SCHEDULER })),
  row("scheduled append, timestamp", "scheduled append",
    appends(with_timestamp, { scheduler = SCHEDULER })),
}
