-- State tables of a cluster's topics in nginx: table/memory.lua over a log that agents read.
local check = require "sediment.base.check"
local table_options = require "sediment.table.options"
local deletions = require "sediment.kafka.table.deletions"
local paced_table = require "resty.sediment.table"
local reading = require "sediment.kafka.threaded.reading"
local shared = require "sediment.kafka.table.shared"
local snapshots = require "sediment.kafka.table.snapshots"
local watch = require "sediment.kafka.threaded.watch"

-- What the table reads the log by, as sediment/kafka/table.lua has it; `topic` is one of resty.sediment's.
local log = { update_shared = shared.update, read_at = shared.read_at }

function log.now(store) return snapshots.wall_ms(store.writer) end

function log.map_open(topic)
  local id, message, code = topic.store.agents:ask "cluster_id"
  if not id then return nil, message, code end
  return snapshots.map_open_named(topic.store.writer, id, topic.name)
end

function log.open_topic(store, name)
  local topic, message, code = store:topic(name)
  if topic then topic.partitioner = store.partitioners[name] end
  return topic, message, code
end

function log.partitioner(topic) return topic.partitioner or "murmur2" end

function log.life(store) return store end

function log.bounds(topic, p, read_at)
  return deletions.bounds(topic, read_at, topic.store.agents:ask("bounds", topic.name, p))
end

function log.reader(topic, p, from, latest) return reading.of_log(topic.store, topic.name, p, from, latest) end

-- Blocks: where the phase can yield, waiting is paced_table's.
function log.wait_any(list, timeout_ms)
  local topic, first = list[1], nil
  if not topic then return false end
  for i = 1, #list, 3 do
    local log_end, message, code = topic:latest(list[i + 1])
    if not log_end then return nil, message, code end
    first = first or log_end > list[i + 2]
  end
  if first or timeout_ms == 0 then return first end
  local came, message, code = topic:wait(list[3], math.min(timeout_ms, 100), list[2])
  if message then return nil, message, code end
  return came ~= nil
end

local NOT_SAVED = "snapshot: snapshots of cluster topics are not supported in nginx; use shared = true"

-- One that was to have a snapshot works without.
local function without_snapshot(state)
  state.note, state.note_code = NOT_SAVED, "unsupported"
  rawset(state, "snapshot", function() return nil, NOT_SAVED, "unsupported" end)
end

--- store:table(name, options)
local function open(store, name, options)
  if type(name) ~= "string" then check.refuse("table", 1, "name: string expected, got " .. type(name), 1) end
  local taken = table_options.take(options, true)
  local wanted = taken.snapshot_name
  taken.snapshot_name = nil
  local state, message, code = paced_table.over(log, store, name, taken, function() return watch(store, name) end)
  if state and wanted then without_snapshot(state) end
  return state, message, code
end

return { open = open }
