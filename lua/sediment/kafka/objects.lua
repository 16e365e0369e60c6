-- What the methods that are written in Lua check of what they are called on. They raise what is wrong with it anywhere: objects.method puts
-- that to the method's caller.
local core = require "sediment.kafka.core"
local ours = require "sediment.core"
local check = require "sediment.base.check"

local objects = {}

local LONGEST_MS = 2 ^ 50                 -- what can be added to a time

local function is(object, class)
  local meta = type(object) == "userdata" and getmetatable(object)
  return meta and meta.__name == class
end

function objects.is_topic(object) return is(object, "sediment.kafka.topic") end

--- Raises unless `store` is a cluster's store that is open.
function objects.store(store, method)
  if not is(store, "sediment.kafka.store") then check.bad_receiver(store, "sediment.store", method, 3) end
  if core.life(store).closed then error("use after close: the store is closed", 3) end
end

--- The same of a topic; its name.
function objects.topic(topic, method)
  if not is(topic, "sediment.kafka.topic") then check.bad_receiver(topic, "sediment.topic", method, 3) end
  return (check.relay_to(4, method, pcall(core.name, topic)))
end

--- Raises unless a topic can have the name: brokers hang up on one that is too long for their protocol.
function objects.topic_name(method, name)
  if type(name) ~= "string" then check.refuse(method, 1, "name: string expected, got " .. type(name), 2) end
  if name:find("\0", 1, true) then check.refuse(method, 1, "name: a string without NUL expected", 2) end
  local good, message = ours.check_topic_name(name)
  if not good then error(message, 3) end
end

--- A partition's number. What is none is raised at the caller of the method.
function objects.partition(method, argument, p)
  p = check.position(p)
  if not check.whole(p) then check.refuse(method, argument, "partition: an integer expected, got " .. check.shown(p), 2) end
  return p
end

local function results(...) return ... end

--- A method as programs call it: what it raises, wherever in here, is raised at its caller.
function objects.method(name, f)
  return function(...) return results(check.relay_to(3, name, pcall(f, ...))) end
end

-- The store of what a method was called on; nil: it is none that is open, which the method itself tells.
local function store_of(object)
  local there, store = pcall(core.store_of, object)
  if not there then store = object end
  return is(store, "sediment.kafka.store") and not core.life(store).closed and store or nil
end

local function unlimited(store, outer, ok, ...)
  core.limit(store, outer)
  if ok then return ... end
  error(..., 0)
end

--- f(...), and what it asks the cluster, one thing after the other, waits no longer than the store's timeout_ms altogether, and `more_ms`.
function objects.in_time(store, more_ms, f, ...)
  local outer = core.limit(store, nil)
  local limit = core.monotonic_ms() + core.timeout_ms(store) + math.min(more_ms, LONGEST_MS)
  core.limit(store, outer and math.min(outer, limit) or limit)
  return unlimited(store, outer, pcall(f, ...))
end

--- The same of a method of a store or a topic.
function objects.timed(f)
  return function(object, ...)
    local store = store_of(object)
    if not store then return f(object, ...) end
    return objects.in_time(store, 0, f, object, ...)
  end
end

--- A method that has no meaning on a cluster.
function objects.unsupported(what, name, why)
  return objects.method(name, function(self)
    objects[what](self, name)
    return nil, ("%s is not supported on a Kafka cluster: %s"):format(name, why), "unsupported"
  end)
end

return objects
