-- Opens the producer and the agents behind a store's handle, once the host has forked.
local agents = require "sediment.kafka.threaded.agents"
local check = require "sediment.base.check"
local closed = require "sediment.base.closed"
local deferred = require "sediment.topic.deferred"
local kafka = require "sediment.kafka.backend"
local kafka_core = require "sediment.kafka.core"
local remembered = require "sediment.kafka.threaded.remembered"
local snapshots = require "sediment.kafka.table.snapshots"
local tasks = require "sediment.scheduler.tasks"

local connection = {}

local PATIENCE = "topic.metadata.propagation.max.ms"

-- Records may be handed over for a topic that was declared before the fork and is not created yet.
-- librdkafka then keeps them for nearly as long as it tries to send records, instead of finding
-- after two seconds that there is no such topic.
local function writers_options(self)
  local options = type(self.options or {}) == "table" and self.options or {}
  local settings = options.options or {}
  if not deferred.first(self) or type(settings) ~= "table" or settings[PATIENCE] ~= nil then
    return self.options
  end
  local timeout_ms = tonumber(options.timeout_ms) or kafka.TIMEOUT_MS
  local patience_ms = math.floor(math.max(timeout_ms / 2, timeout_ms - 3000))
  return check.copy_with(options, "options", check.copy_with(settings, PATIENCE, patience_ms))
end

-- Agents need no clock, since appends go to the producer.
local function begin(self)
  local options = self.options
  local writer, message, code = kafka.open(self.path, writers_options(self), true)
  if writer and self.opening then snapshots.state_store(writer) end -- Closing it would sync.
  tasks.end_open(self)
  if not writer then return nil, message, code end
  -- The handle is the `life` of its tables, but its transactions are in that of the writer.
  self.writer, self.writer_life = writer, kafka_core.life(writer)
  self.writer_life.scheduler = self.scheduler
  kafka_core.life(writer).registry = self.registry
  local agent_options = check.copy_with(options or {}, "clock", nil)
  agent_options.state_dir, agent_options.mode, agent_options.offline = nil, nil, nil
  self.agents = agents.new(self.scheduler, self.path, agent_options, kafka_core.timeout_ms(writer))
  remembered.begin(self)
  return self
end

--- For a call that may yield: has a thread open `state_dir`, whose check would otherwise sync.
---@param self table
---@return true?, string?, string?
function connection.prepare(self)
  local options = self.options
  if self.writer or self.closed or type(options) ~= "table" or not options.state_dir then
    return true
  end
  kafka.check(self.path, options)
  snapshots.open_ahead(self.scheduler, self, options.state_dir, options.readonly, options.mode)
  if self.writer or self.closed then tasks.end_open(self) end
  if self.closed then return closed() end
  return true
end

--- The store itself, if it can be used: open, or opened now.
---@param self table
---@param call string
---@return table?, string?, string?
function connection.usable(self, call)
  self.scheduler:check_forked(call)
  if self.closed then error("use after close: the store is closed", 0) end
  if self.writer then return self end
  return begin(self)
end

--- For a call that waits for the cluster: returns what sends its requests within one deadline
--- (agents.lua). Topics that were declared before the fork are opened first.
---@param self table
---@param call string
---@param instead? string
---@param ms? integer the deadline, if it is not the store's
---@return table?, string?, string?
function connection.reachable(self, call, instead, ms)
  self.scheduler:check_forked(call)
  local usable, message, code = connection.prepare(self) ---@type any, string?, string?
  if usable then usable, message, code = connection.usable(self, call) end
  if not usable then return nil, message, code end
  self.scheduler:mode(call, "wait", nil, instead)
  local errand = self.agents:errand(ms)
  local opened
  opened, message, code = remembered.open(errand, self)
  return opened and errand, message, code
end

--- A method that is f(errand, self, ...), or with connection.usable f(self, self, ...).
function connection.after(prepare, name, f, instead)
  return function(self, ...)
    local errand, message, code = prepare(self, name, instead)
    if not errand then return nil, message, code end
    return f(errand, self, ...)
  end
end

return connection
