-- A store on a Kafka cluster in nginx: the contract of `sediment`, where what waits for the cluster yields. docs/openresty.md has it phase
-- by phase.
--
-- All but append_async waits for the network, so all but that is refused where nginx can neither yield nor block. What waits is done by
-- agents (agents.lua). Appends go out by a producer of this process's own: librdkafka's threads send them, and their reports are fetched by
-- whoever waits. Nothing is opened in init_by_lua*: `open` and `topic` give handles there, as of a store in a folder.
local kafka = require "sediment.kafka"
local append_async = require "sediment.kafka.append_async"
local check = require "sediment.base.check"
local kafka_core = require "sediment.kafka.core"
local handle = require "resty.sediment.handle"
local deferred = require "sediment.base.deferred"
local phase = require "resty.sediment.phase"
local agents = require "sediment.kafka.threaded.agents"
local appends = require "sediment.kafka.threaded.appends"
local consumer = require "sediment.kafka.threaded.consumer"
local remembered = require "sediment.kafka.threaded.remembered"
local state_table = require "sediment.kafka.threaded.table"
local topic = require "sediment.kafka.threaded.topic"

local relay = agents.relay

local Store = { __name = "resty.sediment.store" }
Store.__index = Store

local STOP_MS = 1000
local PATIENCE = "topic.metadata.propagation.max.ms"

-- ------------------------------------------------------------------------------------------------------------------------------- opening

-- Records may be handed over for a topic that init_by_lua* asked for, and that is still to be made: librdkafka keeps them for nearly as
-- long as it tries to send records, instead of finding after two seconds that there is no such topic.
local function writers_options(self)
  local options = type(self.options or {}) == "table" and self.options or {}
  local settings = options.options or {}
  if not deferred.first(self) or type(settings) ~= "table" or settings[PATIENCE] ~= nil then return self.options end
  local timeout_ms = tonumber(options.timeout_ms) or kafka.TIMEOUT_MS
  return handle.copy_with(options, "options", handle.copy_with(settings, PATIENCE, math.floor(math.max(timeout_ms / 2, timeout_ms - 3000))))
end

-- What a store has once it is open in this process. Appends are no affair of agents, and so no clock is. nil, message, code.
local function begin(self)
  local options = self.options
  local writer, message, code = kafka.open_writer(self.path, writers_options(self))
  if not writer then return nil, message, code end
  self.writer = writer
  local agent_options = handle.copy_with(options or {}, "clock", nil)
  agent_options.state_dir, agent_options.mode = nil, nil
  self.agents = agents.new(self.path, agent_options, kafka_core.timeout_ms(writer))
  appends.begin(self)
  remembered.begin(self)
  return self
end

--- The store itself, if it can be used: open, or opened now. `level` above is whose fault it is otherwise.
function Store:usable(call, level)
  check.receiver(self, Store, call, level + 1)
  phase.refuse_init(call, level + 1)
  if self.closed then error("use after close: the store is closed", level + 1) end
  if self.writer then return self end
  return check.relay_to(level + 1, call, pcall(begin, self))
end

--- For what waits for the cluster: what it has its questions asked by (agents.lua), with the time that it has. Topics that init_by_lua*
--- asked for are opened before.
function Store:reachable(call, level, instead)
  local usable, message, code = Store.usable(self, call, level + 1)
  if not usable then return nil, message, code end
  phase.to_wait(call, level + 1, instead)
  local errand = self.agents:errand()
  local opened
  opened, message, code = remembered.open(errand, self)
  return opened and errand, message, code
end

-- --------------------------------------------------------------------------------------------------------------------------------- calls

local ASKED = "topics delete_topic groups group delete_group stats maintain policy policies import backup verify metrics "
  .. "defaults set_defaults unset_defaults tier claim_tier"

for name in ASKED:gmatch "%S+" do
  Store[name] = function(self, ...)
    local errand, message, code = Store.reachable(self, name, 2)
    if not errand then return nil, message, code end
    return relay(name, pcall(errand.ask, errand, "store", name, ...))
  end
end

local function remember(self, name, config)
  remembered.check(name, config)
  local made = topic.new(self, name, config)
  remembered.add(self, made)
  return made
end

function Store:topic(name, config)
  if phase.is_init() and getmetatable(self) == Store then return relay("topic", pcall(remember, self, name, config)) end
  local errand, message, code = Store.reachable(self, "topic", 2)
  if not errand then return nil, message, code end
  return relay("topic", pcall(topic.open, errand, self, name, config))
end

function Store:consumer(options)
  local errand, message, code = Store.reachable(self, "consumer", 2)
  if not errand then return nil, message, code end
  return relay("consumer", pcall(consumer.open, self, errand:left_ms(), options))
end

function Store:table(name, options)
  local errand, message, code = Store.reachable(self, "table", 2)
  if not errand then return nil, message, code end
  return relay("table", pcall(state_table.open, self, name, options))
end

-- ------------------------------------------------------------------------------------------------------------------------------- appends

function Store:pending()
  local store, message, code = Store.usable(self, "pending", 2)
  if not store then return nil, message, code end
  return append_async.pending(store.writer)
end

function Store:deliver(timeout_ms)
  local store, message, code = Store.usable(self, "deliver", 2)
  if not store then return nil, message, code end
  return relay("deliver", pcall(append_async.deliver, store.writer, timeout_ms))
end

-- ------------------------------------------------------------------------------------------------------------------------------- closing

--- What append_async has begun is waited for, as everywhere.
function Store:close()
  check.receiver(self, Store, "close", 2)
  phase.refuse_init("close", 2)
  if self.closed or not self.writer then
    self.closed = true
    return true
  end
  phase.to_work("close", 2)
  self.closed = true
  self.agents:stop(STOP_MS)
  return relay("close", pcall(self.writer.close, self.writer))
end

function Store:__tostring() return Store.__name .. " (" .. self.path .. ")" end

--- Opens it; in init_by_lua* gives a handle that is opened in each worker.
local function open(path, options)
  local self = setmetatable({ path = path, options = options, closed = false, partitioners = {} }, Store)
  if phase.is_init() then
    kafka.check(path, options)
    return self
  end
  phase.to_wait("open", 3)
  local begun, message, code = begin(self)
  if begun then begun, message, code = self.agents:ask "open" end
  if begun then return self end
  if self.writer then self.agents:stop(0) end
  return nil, message, code
end

return { open = open }
