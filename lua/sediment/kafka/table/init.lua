-- State tables of a cluster's topics: table/memory/init.lua over a log that is read from a broker.
--
-- A cluster keeps no purge floor; when a tombstone may have gone unseen is known by the time (deletions.lua), and the table starts over
-- then.
local Scheduler = require "sediment.scheduler"
local boundary = require "sediment.kafka.table.boundary"
local bytes = require "sediment.base.bytes"
local core = require "sediment.kafka.core"
local deadline_in = require("sediment.core").deadline
local errors = require "sediment.base.errors"
local header = require "sediment.kafka.table.snapshot_header"
local latest_reader = require "sediment.kafka.table.latest_reader"
local new_log = require "sediment.kafka.table.log"
local objects = require "sediment.kafka.objects"
local offline = require "sediment.kafka.table.offline"
local origins = require "sediment.table.memory.origins"
local snapshots = require "sediment.kafka.table.snapshots"
local table_options = require "sediment.table.options"

local client = {
  life = core.life, partitioner = core.partitioner,
  snapshot_open = snapshots.open, snapshot_begin = snapshots.begin, seal = header.write, unseal = header.read,
  overtaken = snapshots.overtaken,
}
local log = new_log(client)

local requests = { bounds = core.bounds, ends = core.ends, boundary = boundary.find }

function requests.topic_id(topic)
  local id, message, code = core.topic_id(topic)
  return id and bytes.hex(id), message, code
end

local LOG_START = -1

-- Describes a topic for the idle poller, with four requests and without downloading a record. A recreated topic may have the same bounds.
-- Without topic ids, it shows only by records that are later than `since_ms`.
requests.survey = errors.returning(function(topic, since_ms)
  local must = errors.must
  local count, id = must(topic:partitions()), must(requests.topic_id(topic))
  local ends, starts = must(core.ends(topic, count, false)), must(core.offsets_at(topic, count, LOG_START))
  local identity = id or table.concat(must(core.offsets_at(topic, count, since_ms)), " ")
  return { partitions = count, topic_id = id, text = table.concat(ends, " ") .. "/" .. table.concat(starts, " ") .. "/" .. identity }
end)

function requests.cluster_id(topic) return core.cluster_id(core.store_of(topic)) end

function client.request(topic, name, ...) return requests[name](topic, ...) end

function client.owner(topic) return core.store_of(topic), core.name(topic) end

function client.known_topic(store, name) return core.topic_of(store, name, "known") end

function client.writer(store) return store end

function client.is_atomic(store) return core.life(store).atomic_tables end

local function within(store, ms, f, ...)
  if not ms then return f(...) end
  return objects.in_time(store, ms - core.timeout_ms(store), f, ...)
end

--- The cluster's id, after a request that refreshes it. With `ms`, each partition's leader must also answer, each within that time.
function client.identify(store, name, ms)
  local topic, message, code = core.topic_of(store, name, "known")
  local count
  if topic then count, message, code = within(store, ms, topic.partitions, topic) end
  if not count then return nil, message, code end
  for p = 0, ms and count - 1 or -1 do
    local start, why, its_code = within(store, ms, core.bounds, topic, p)
    if not start then return nil, why, its_code end
  end
  return within(store, ms, core.cluster_id, store)
end

-- -------------------------------------------------------------------------------------------------------- the last record of each key

--- With `latest`, of each key only the last record comes.
function client.reader(topic, p, from, latest, to)
  local inner, message, code = core.reader(topic, p, from, to)
  if not inner then return nil, message, code end
  if not latest then return inner end
  return latest_reader(inner)
end

--- Puts the last value of each key into an empty table: how many have one, and the last record.
function client.load(reader, values, _, _, loaded)
  local inner, count, last = reader.inner, 0, {}
  while true do
    local offset, key, value, timestamp, headers = inner:next()
    if offset == nil then
      if key ~= nil then return nil, key, value end
      return count, last.offset and last
    end
    last.offset, last.key, last.value, last.timestamp = offset, key, value, timestamp
    if key ~= nil then
      local had = values[key] ~= nil
      values[key] = value
      if value then origins.set(loaded, key, 0, offset, timestamp, headers and deadline_in(headers)) else origins.remove(loaded, key) end
      count = count + (value ~= nil and 1 or 0) - (had and 1 or 0)
    end
  end
end

-- ------------------------------------------------------------------------------------------------------------------------------ waiting

local LOOK_MS = 100

-- Whether any of the places has more; nil, message, code.
local function has_news(list)
  for i = 1, #list, 3 do
    local start, log_end, code = core.bounds(list[i], list[i + 1])
    if not start then return nil, log_end, code end
    if log_end > list[i + 2] then return true end
  end
  return false
end

--- { topic, partition, offset, ... }: whether any of them has a record there or behind it, in time.
function client.wait_any(list, timeout_ms)
  local until_ms = core.monotonic_ms() + timeout_ms
  while true do
    local news, message, code = has_news(list)
    local left = until_ms - core.monotonic_ms()
    if news ~= false or left <= 0 or not list[1] then return news, message, code end
    core.idle(core.store_of(list[1]), math.min(left, LOOK_MS))
  end
end

-- ------------------------------------------------------------------------------------------------------------------------------ opening

--- store:table(topic_name [, options]); described in sediment/types.lua.
local function open(store, name, options)
  if type(name) ~= "string" then error("bad argument #1 to 'table' (name: string expected, got " .. type(name) .. ")", 2) end
  local taken = table_options.take(options, Scheduler.blocking)
  if taken.offline then objects.topic_name("table", name) end
  return offline.open(log, Scheduler.blocking, store, name, taken)
end

return { open = open, log = log }
