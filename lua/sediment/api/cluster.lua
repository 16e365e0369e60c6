-- Opens stores on a Kafka cluster, with or without a scheduler. It is loaded on first use, since it
-- needs librdkafka.
local backend = require "sediment.kafka.backend"
local classes = require "sediment.api.classes"
local cluster_job = require "sediment.api.cluster_job"
local core = require "sediment.core"
local kafka_core = require "sediment.kafka.core"
local objects = require "sediment.kafka.objects"
local old_appends = require "sediment.api.old_appends"
local registry = require "sediment.registry"
local snapshots = require "sediment.kafka.table.snapshots"
local threaded = require "sediment.kafka.threaded.store"

local plain = classes.plain(function(row)
  local kind, name = row[1], row[2]
  if row.cluster then return objects.unsupported(kind, name, row.cluster) end
  if name == "job" then return cluster_job end
  if name == "window" then return row.call end
  return backend[kind][name] or kafka_core[kind][name]
end)
local scheduled = classes.handles(threaded, plain)

local api = { plain = plain, scheduled = scheduled }

local function on_old_append(topic, ...)
  return old_appends.report(kafka_core.life(topic), topic, ...)
end

local function bind()
  registry.cluster = { life = kafka_core.life, open_state = snapshots.state_store }
  core.set_methods("sediment.kafka.store", plain.store)
  core.set_methods("sediment.kafka.topic", plain.topic)
  debug.getregistry()["sediment.kafka.topic"].on_old_append = on_old_append
end

--- sediment.open of a path that begins with kafka://
---@param path string kafka://host:port[,host:port...]
---@param options? sediment.open_options
---@return sediment.store? store
---@return string? message
---@return sediment.code? code `unavailable`, `timeout`, `unauthorized`, `unsupported`
function api.open(path, options)
  bind()
  return backend.open(path, options, false)
end

---@param handle table
function api.open_handle(handle)
  bind()
  return classes.open_handle(threaded, scheduled, handle)
end

return api
