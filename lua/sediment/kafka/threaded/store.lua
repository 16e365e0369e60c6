-- A store on a Kafka cluster in nginx: the contract of `sediment`, where what waits for the cluster yields. docs/host-reference.md has it
-- phase by phase.
--
-- All but append_async waits for the network, so all but that is refused where nginx can neither yield nor block. What waits is done by
-- agents (agents.lua). Appends go out by a producer of this process's own: librdkafka's threads send them, and their reports are fetched by
-- whoever waits. Nothing is opened in init_by_lua*: `open` and `topic` give handles there, as of a store in a folder.
local declared = require "sediment.topic.declared"
local formatted = require "sediment.format.topic"
local kafka = require "sediment.kafka.backend"
local append_async = require "sediment.kafka.append_async"
local connection = require "sediment.kafka.threaded.connection"
local consumer = require "sediment.kafka.threaded.consumer"
local kafka_core = require "sediment.kafka.core"
local kv = require "sediment.table.kv"
local outage = require "sediment.kafka.outage"
local remembered = require "sediment.kafka.threaded.remembered"
local state_table = require "sediment.kafka.threaded.table"
local topic = require "sediment.kafka.threaded.topic"
local begin_transaction = require "sediment.kafka.threaded.transaction"
local transaction = require "sediment.transaction"

local Store = {}
local after = connection.after

local STOP_MS = 1000

-- The method for a row of api/methods.lua that has none here: an agent calls the plain one.
local function forward(row)
  local kind, name = row[1], row[2]
  if kind ~= "store" then return (kind == "topic" and topic or consumer).forward(name) end
  return after(connection.reachable, name, function(errand, _, ...) return errand:ask("store", name, ...) end)
end

local open_topic = after(connection.reachable, "topic", topic.open)

function Store:topic(name, config)
  if not self.scheduler:before_fork "topic" then return open_topic(self, name, config) end
  remembered.check(name, config)
  local made = topic.new(self, name, config)
  remembered.add(self, made)
  return formatted.attach(made, declared.find(self, name))
end

Store.delete_topic = after(connection.reachable, "delete_topic", function(errand, self, name, ...)
  local done, message, code = errand:ask("store", "delete_topic", name, ...)
  if not done then return nil, message, code end
  declared.forget(self, name)
  return done
end)

Store.consumer = after(connection.reachable, "consumer", function(errand, self, options)
  return consumer.open(self, errand:left_ms(), options)
end)

function Store:table(name, options)
  local is_offline = type(options) == "table" and options.offline == true
  self.scheduler:check_forked "table"
  local ready, message, code = connection.prepare(self)
  if ready then ready, message, code = (is_offline and connection.usable or connection.reachable)(self, "table") end
  if not ready then return nil, message, code end
  return state_table.open(self, name, options)
end

function Store:kv(name, options)
  local state = kv.defer(self, name, options)
  if state then return state end
  return kv.open(self, name, options, self.scheduler)
end

function Store.view()
  return nil, "view is not supported on a Kafka cluster: views need a local store", "unsupported"
end

-- A script's functions cannot run on a worker thread.
function Store.job()
  return nil, "job: not supported on a Kafka cluster under a scheduler; copy the input to a local store with a mirror " ..
    "(sediment.mirror), and run the job there", "unsupported"
end

Store.transaction = transaction.method(begin_transaction)
Store.pending = after(connection.usable, "pending", function(self) return append_async.pending(self.writer) end)
Store.deliver = after(connection.usable, "deliver", function(self, _, ms) return append_async.deliver(self.writer, ms) end)

--- What append_async has begun is waited for, as everywhere.
function Store:close()
  self.scheduler:check_forked "close"
  if self.closed or not self.writer then
    self.closed = true
    return true
  end
  self.scheduler:mode("close", "work")
  self.closed = true
  self.agents:stop(STOP_MS)
  return self.writer:close()
end

--- Opens it; in init_by_lua* it is opened in each worker.
local function open(self)
  self.closed, self.partitioners, self.watches = false, {}, {}
  if self.scheduler:before_fork "open" then
    kafka.check(self.path, self.options)
    return true
  end
  self.scheduler:mode("open", "wait")
  connection.prepare(self)
  local begun, message, code = connection.usable(self, "open")
  local offline_ms = begun and kafka_core.life(self.writer).offline_ms
  if begun then begun, message, code = self.agents:errand(offline_ms or nil):ask "open" end
  if offline_ms and outage.note(self.writer, code) then return true end
  if not begun and self.writer then self.agents:stop(0) end
  return begun, message, code
end

return { open = open, forward = forward, store = Store, topic = topic.methods, consumer = consumer.methods }
