-- store:events: a descriptor for event loops that have no scheduler.
local check = require "sediment.base.check"
local core = require "sediment.core"
local deferred = require "sediment.table.kv.before_fork"
local view_handle = require "sediment.table.kv.view"

---@class sediment.events
---@field package signal any the C module's object
---@field package store sediment.store
---@field package watched table<any, true>
local Events = { __name = "sediment.events" }
Events.__index = Events

local function signal_of(self, method)
  check.receiver(self, Events, method, 3)
  return self.signal or error("use after close: the events are closed", 3)
end

-- A table or consumer may have moved on to a recreated topic, so this is asked each time.
---@param object any
---@return any topics a false value if it has none
local function topics_of(object)
  local class = getmetatable(object)
  local name = type(class) == "table" and class.__name
  if name == "sediment.topic" then
    if type(object) == "userdata" then return { object } end
    return rawget(object, "raw") and topics_of(object.raw) or { object.plain or object }
  end
  if name == "sediment.table" and not object.log.waits_on_network then return { object.topic } end
  return name == "sediment.consumer" and object.backend and object.backend.handles
end

local function arm(self, object)
  local is_armed = true
  for _, topic in pairs(topics_of(object)) do is_armed = self.signal:arm(topic) and is_armed end
  return is_armed
end

--- Adds a topic, table or consumer of a local store.
---@param object any
---@return true?, string?, string?
function Events:watch(object)
  signal_of(self, "watch")
  local resolve = view_handle.is_handle(object) and view_handle.resolve or deferred.resolve
  local why, its_code
  object, why, its_code = resolve(object, "watch")
  if not object and why then return nil, why, its_code end
  local topics = topics_of(object)
  if not topics then
    check.refuse("watch", 1, "a local topic, table or consumer expected, got " .. type(object), 1)
  end
  for _, topic in pairs(topics) do
    local exists, message, code = topic:partitions()
    if not exists then return nil, message, code end
  end
  if not arm(self, object) then
    return nil, "events need a thread, which this process cannot start", "unsupported"
  end
  self.watched[object] = true
  return true
end

---@param object any
function Events:unwatch(object)
  signal_of(self, "unwatch")
  if object ~= nil then self.watched[object] = nil end
end

--- Makes the descriptor unreadable until the next change. Look at the logs afterwards.
function Events:drain()
  signal_of(self, "drain"):drain()
  self.signal:arm(self.store)
  for object in pairs(self.watched) do
    if object.closed then self.watched[object] = nil else arm(self, object) end
  end
end

---@return integer
function Events:fd() return signal_of(self, "fd"):fd() end

---@return string? path of a Unix socket, for a loop that cannot watch a descriptor
---@return string?, string?
function Events:address() return signal_of(self, "address"):address() end

---@return true
function Events:close()
  check.receiver(self, Events, "close", 2)
  if self.signal then self.signal:close() end
  self.signal, self.watched = nil, {}
  return true
end

Events.__close = Events.close

---@param store sediment.store
---@return sediment.events?, string?, string?
local function new(store)
  check.store(store, "events")
  local signal, message, code = core.events()
  if not signal then return nil, message, code end
  signal:arm(store)
  return (setmetatable({ signal = signal, store = store, watched = {} }, Events))
end

return new
