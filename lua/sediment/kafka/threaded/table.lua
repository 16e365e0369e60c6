-- State tables of a cluster's topics in nginx: table/memory/init.lua over a log that agents read.
local check = require "sediment.base.check"
local table_options = require "sediment.table.options"
local connection = require "sediment.kafka.threaded.connection"
local core = require "sediment.core"
local new_log = require "sediment.kafka.table.log"
local objects = require "sediment.kafka.objects"
local offline = require "sediment.kafka.table.offline"
local reading = require "sediment.kafka.threaded.reading"
local slow_reader = require "sediment.kafka.threaded.slow_reader"
local topics = require "sediment.kafka.threaded.topic"
local watch = require "sediment.kafka.threaded.watch"

-- What the table reads the log by, as sediment/kafka/table/init.lua has it; `topic` is one of resty.sediment's.
local client = { known_topic = topics.new }
local log = new_log(client)

local QUIET_MS = 5000
local quiet_ms = setmetatable({}, { __mode = "k" }) -- by topic, when that is due again

function client.request(topic, name, ...)
  local agents, now = topic.store.agents, core.monotonic_ms()
  if name == "ends" and now >= (quiet_ms[topic] or 0) then -- See sdk_quiet_readers.
    quiet_ms[topic] = now + QUIET_MS
    agents:tell_spare("quiet", (...))
  end
  return agents:ask_for_table("log_request", topic.name, name, ...)
end

function client.owner(topic) return topic.store, topic.name end

function client.writer(store) return store.writer end

function client.identify(store, name, ms)
  local errand, message, code = connection.reachable(store, ms and "table" or "update", nil, ms)
  if not errand then return nil, message, code end
  return errand:ask("identify", name, ms)
end

function client.partitioner(topic, new)
  if new then topic.partitioner = new end
  return topic.partitioner or "murmur2"
end

function client.life(store) return store end

function client.timeout_ms(store) return store.agents.timeout_ms end

function client.reader(topic, p, from, latest, to, on_wait, fetch_timeout)
  if fetch_timeout then return slow_reader(topic.store, fetch_timeout, topic.name, p, from, latest, to) end
  local reader, message, code = reading.of_log(topic.store, topic.name, p, from, latest, to)
  if reader then reader.on_wait = on_wait end
  return reader, message, code
end

function client.is_atomic(store) return store.options and store.options.atomic_tables or false end

function client.wait_any(list, timeout_ms, state)
  local topic, first, sum = list[1], nil, 0
  if not topic then return false end
  for i = 1, #list, 3 do
    local log_end, message, code = topic:latest(list[i + 1])
    if not log_end then return nil, message, code end
    first, sum = first or log_end > list[i + 2], sum + list[i + 2]
  end
  if first or timeout_ms == 0 then return first end
  if state.scheduler:can_yield() then return watch(topic.store, topic.name, nil, sum, timeout_ms, state) end
  local came, message, code = topic:wait(list[3], math.min(timeout_ms, 100), list[2])
  if message then return nil, message, code end
  return came ~= nil
end

local NOT_SAVED = "snapshot: snapshots of cluster topics are not supported in nginx, or with a scheduler; use shared = true"

--- store:table(name, options)
local function open(store, name, options)
  if type(name) ~= "string" then check.refuse("table", 1, "name: string expected, got " .. type(name), 1) end
  local taken = table_options.take(options, store.scheduler)
  taken.no_snapshots, taken.snapshot_name = taken.snapshot_name and NOT_SAVED, nil       -- It works without.
  if taken.offline then objects.topic_name("table", name) end
  return offline.open(log, store.scheduler, store, name, taken)
end

return { open = open }
