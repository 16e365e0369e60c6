-- Topics that init_by_lua* asked for: handles there, which remember their configs. They are looked for, or made, with the store's first use
-- in a worker, since tables and consumers find them by their names, and append_async waits for nothing: by whatever call may wait, and by a
-- timer, which tries again until it is done.
--
-- One that cannot be is told where its handle is used, with its name, and once in nginx's log; the calls of others go on.
local kafka_configs = require "sediment.kafka.configs"
local check = require "sediment.base.check"
local deferred = require "sediment.topic.deferred"

local remembered = {}

local PAUSE_MS = 1000                     -- between two tries of the timer
local PASSES = { unavailable = true, timeout = true }

--- Raises what is wrong with a name and a config as far as that can be seen without a cluster.
function remembered.check(name, config)
  if type(name) ~= "string" then check.refuse("topic", 1, "name: string expected, got " .. type(name), 1) end
  if config ~= nil then kafka_configs.take("topic", config) end
end

--- A topic of resty.sediment's is to be opened.
function remembered.add(store, topic)
  topic.is_owed = true
  deferred.add(store, topic)
end

local function named(topic, what) return ("topic '%s', declared in init_by_lua*: %s"):format(topic.name, what) end

-- It is not tried any more but for its own sake.
local function leave(store, topic, what)
  deferred.remove(store, topic)
  if not topic.is_told then store.scheduler:log(named(topic, what)) end
  topic.is_told = true
end

--- Opens a topic in the worker thread, and returns its partition count.
---@param errand table
---@param store table
---@param name string
---@param config? table
---@return integer?, string?, string?
function remembered.define(errand, store, name, config)
  local partitions, message, code, warning = errand:ask("open_topic", name, config)
  if warning then store.scheduler:log(warning) end
  return partitions, message, code
end

-- true; nil, message, code: it cannot be now, or what the cluster has against it. A mistake is raised when the topic is used.
local function open_one(errand, store, topic)
  local function define(config) return remembered.define(errand, store, topic.name, config) end
  local ok, partitions, message, code = pcall(define, topic.given)
  if code == "unknown_topic" and topic.if_missing then
    ok, partitions, message, code = pcall(topic.if_missing, define)
  end
  if ok and not partitions and PASSES[code] then return nil, message, code end
  if ok and partitions then
    topic.is_owed = false
    deferred.remove(store, topic)
    return true
  end
  if not ok then message = check.bare(partitions) end
  topic.mistake = not ok and named(topic, message) or nil
  leave(store, topic, message)
  return nil, named(topic, message), code
end

-- Only an unreachable cluster stops the queue: a rejected topic must not block the others.
local function open_or_skip(topic, errand)
  local done, message, code = open_one(errand, topic.store, topic)
  return done or not PASSES[code], message, code
end

--- Opens those that are still to be; nil, message, code: the cluster does not answer.
function remembered.open(errand, store) return deferred.drain(store, open_or_skip, errand) end

--- Raises the mistake that a handle was made with.
function remembered.raise_mistake(topic)
  if topic.mistake then error(topic.mistake, 0) end
end

--- The same of one, for its own sake: one that was refused may be taken now. Mistakes are raised.
function remembered.open_own(errand, topic)
  remembered.raise_mistake(topic)
  if not topic.is_owed then return true end
  local done, message, code = open_one(errand, topic.store, topic)
  remembered.raise_mistake(topic)
  return done, message, code
end

local function try(store)
  local told = false
  while not (store.scheduler:stopping() or store.closed) do
    local done, message = remembered.open(store.agents:errand(), store)
    if done then return end
    if not told then store.scheduler:log(named(deferred.first(store), message) .. "; retrying") end
    told = true
    store.scheduler:sleep(PAUSE_MS)
  end
end

--- Begins to. Where there is no timer left it is done by the first call that may wait.
function remembered.begin(store)
  if deferred.first(store) then store.scheduler:spawn(try, store) end
end

return remembered
