--- A Kafka cluster as a store: what sediment.open "kafka://host:port" gives. The same methods as a store in a folder, over librdkafka.
--- docs/kafka-cluster.md tells call by call what is the same and what is not.
local core = require "sediment.kafka.core"
local ours = require "sediment.core"
local all_partitions = require "sediment.base.all_partitions"
local append_async = require "sediment.kafka.append_async"
local consumer = require "sediment.kafka.consumer"
local Feed = require "sediment.kafka.consumer.feed"
local groups = require "sediment.kafka.groups"
local pending = require "sediment.base.pending"
local objects = require "sediment.kafka.objects"
local open_options = require "sediment.kafka.options"
local snapshots = require "sediment.kafka.table.snapshots"
local state_table = require "sediment.kafka.table"
local topics = require "sediment.kafka.topics"

if core._VERSION ~= ours._VERSION then
  error("sediment.kafka: its C module is version " .. tostring(core._VERSION) .. ", sediment's is " .. tostring(ours._VERSION))
end

local TIMEOUT_MS = 30000

local method, unsupported = objects.method, objects.unsupported

-- With its members of groups, and what snapshots of its tables lie in.
local plain_close = core.store.close
local function close(store)
  local closed = plain_close(store)
  Feed.leave_all(store)
  local state = core.life(store).state
  if state then state:close() end
  return closed
end

local timed = objects.timed

for name, f in pairs { describe = topics.describe, config = topics.config, alter = topics.alter, stats = topics.stats,
                       delete_records = core.topic.delete_records } do
  core.topic[name] = method(name, timed(f))
end
core.topic.wait = method("wait", topics.wait)
core.topic.append_async = function(topic, key, value, options) return append_async.append(topic, key, value, options) end
core.topic.flush = method("flush", timed(pending.flushing(core.life, core.topic.flush, core.timeout_ms)))
core.store.close = pending.closing(core.life, close, core.timeout_ms, append_async.give_up)
core.topic.roll = unsupported("topic", "roll", "the brokers roll segments (segment.ms, segment.bytes)")
core.topic.retain = unsupported("topic", "retain", "the brokers apply retention every log.retention.check.interval.ms")
core.topic.compact = unsupported("topic", "compact", "the brokers compact according to min.cleanable.dirty.ratio and max.compaction.lag.ms")
core.topic.records = all_partitions.records(core.topic.records)
core.topic.explain = unsupported("topic", "explain", "the brokers do not report their segments")
core.topic.erase = unsupported("topic", "erase", "the brokers manage the files; append a tombstone and set max.compaction.lag.ms")
core.topic.segments = unsupported("topic", "segments", "the brokers manage the files")

local function of_store(name, f)
  return method(name, function(store, ...)
    objects.store(store, name)
    return f(store, ...)
  end)
end
core.store.pending, core.store.deliver = of_store("pending", append_async.pending), of_store("deliver", append_async.deliver)

for name, f in pairs { topic = topics.open, delete_topic = topics.delete, stats = topics.all_stats, groups = groups.names,
                       group = groups.describe, delete_group = groups.delete } do
  core.store[name] = method(name, timed(f))
end
core.store.consumer = method("consumer", consumer.open)
core.store.table = method("table", state_table.open)
core.store.maintain = unsupported("store", "maintain", "the brokers run maintenance")
core.store.policy = unsupported("store", "policy", "the brokers control retention and compaction")
core.store.policies = unsupported("store", "policies", "the brokers control retention and compaction")
core.store.import = unsupported("store", "import", "the brokers manage the files")
core.store.backup = unsupported("store", "backup", "the brokers manage the files")
core.store.verify = unsupported("store", "verify", "the brokers manage the files; records are checked as they are read")
core.store.defaults = unsupported("store", "defaults", "topic defaults are broker configs; see topic:describe()")
core.store.set_defaults = unsupported("store", "set_defaults", "topic defaults are broker configs")
core.store.unset_defaults = unsupported("store", "unset_defaults", "topic defaults are broker configs")
core.store.tier = unsupported("store", "tier", "the brokers manage tiered storage")
core.store.claim_tier = unsupported("store", "claim_tier", "the brokers manage tiered storage")
core.store.metrics = unsupported("store", "metrics", "the brokers export their own metrics; " ..
  "store:stats() and consumer:lag() return the offsets")

-- A store, and those of its options that the Lua side keeps. `writes`: as core.open has it. Mistakes are raised.
local function open_core(path, given, writes)
  local servers = open_options.servers(path)
  local settings, timeout_ms, readonly, clock, defaults, state_dir, mode = open_options.take(given)
  if defaults then return nil, "defaults: not supported on a Kafka cluster; pass the configs to store:topic", "unsupported" end
  if state_dir then
    local usable, message, code = snapshots.check_dir(state_dir, readonly, mode)
    if not usable then return nil, message, code end
  end
  local store, message, code = core.open(path, servers, settings, timeout_ms or TIMEOUT_MS, readonly, clock, writes)
  if not store then return nil, message, code end
  local life = core.life(store)
  life.state_dir, life.clock, life.readonly, life.mode = state_dir, clock, readonly, mode
  return store
end

--- A store for append_async alone, which never waits: opening it asks nobody.
local function open_writer(path, options) return open_core(path, options, true) end

--- Raises what is wrong with a path and options as far as that can be seen without opening.
local function check(path, options)
  open_options.servers(path)
  local settings, timeout_ms, readonly = open_options.take(options)
  if next(settings) then core.check_settings(settings, timeout_ms or TIMEOUT_MS, readonly) end
end

--- sediment.open of a path that begins with kafka://
---@param path string kafka://host:port[,host:port...]
---@param options? sediment.open_options
---@return sediment.store? store
---@return string? message
---@return sediment.code? code `unavailable`, `timeout`, `unauthorized`, `unsupported`
local function open(path, options) return open_core(path, options, false) end

return { open = open, open_writer = open_writer, check = check, TIMEOUT_MS = TIMEOUT_MS }
