-- The schemas of a store: fetched from a schema registry, and saved with the store.
local lazy = require "sediment.base.lazy"

local Scheduler = require "sediment.scheduler"
local Schemas = lazy.require "sediment.registry.schemas"
local check = require "sediment.base.check"
local client = require "sediment.registry.client"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local new_carrier = lazy.require "sediment.registry.carrier"
local options = require "sediment.registry.options"

local registry = {}

--- How to reach the state of a cluster's store, and to open its state_dir. api/cluster.lua sets it.
---@type { life: function, open_state: function }
registry.cluster = nil

--- Whether the bytes begin with a zero byte and a schema id.
---@param bytes any
---@return boolean
function registry.is_framed(bytes) return Schemas.id_of(bytes) ~= nil end

local function is_cluster(store) return not check.is_local(store) end

local function life_of(store)
  return (is_cluster(store) and registry.cluster or core).life(store)
end

-- A handle from before a fork opens its store on first use.
local function behind(handle)
  if not (handle.plain or handle.writer) then errors.must(handle:pending()) end
  return handle.plain or handle.writer
end

local function locator(given)
  return function()
    local store = type(given) == "table" and behind(given) or given
    local life = life_of(store)
    if life.closed then errors.fail("closed", "the store is closed") end
    local place = { scope = "store", scheduler = Scheduler.of(life) }
    if is_cluster(store) then
      place.scope, place.state_dir = life.path, life.state_dir
      place.open_state = life.state_dir and not life.readonly
        and function() return registry.cluster.open_state(store) end
    else
      place.store = store
    end
    return place
  end
end

local function endpoint_of(given)
  if given == nil then return nil end
  local endpoint, problem = options.parse(given)
  if not endpoint then error("registry: " .. problem, 0) end
  client.load()
  return endpoint
end

--- Returns what is wrong with the option `registry`, if anything.
---@param given any
---@return string?
function registry.problem(given)
  local _, problem = options.parse(given)
  return problem and "registry: " .. problem
end

--- The state that a store and its handle share, as their field `registry`.
---@param given? table the option `registry`, which must be valid
---@return { given: table?, endpoint: sediment.registry.endpoint? }
function registry.state(given) return { given = given, endpoint = endpoint_of(given) } end

--- Gives an open store without a handle its option `registry`.
---@param store any
---@param given table
function registry.attach(store, given) life_of(store).registry = registry.state(given) end

--- The schemas of an open store or handle.
---@param store any
---@return sediment.registry.schemas
function registry.of(store)
  local owner = type(store) == "table" and store or life_of(store)
  owner.registry = owner.registry or {}
  local state = owner.registry
  state.schemas = state.schemas or Schemas.new(state.endpoint, locator(store), false)
  return state.schemas
end

--- The schemas of records that are read from elsewhere, saved in `store`.
---@param given? table the option `registry`
---@param store any
---@return sediment.registry.schemas
function registry.new(given, store) return Schemas.new(endpoint_of(given), locator(store), true) end

--- What a row mirror decodes keys or values with. A local source may have saved their schemas.
---@param source any a local store
---@param fetched sediment.registry.schemas the view of `registry.new` for all other schemas
---@param topic string
---@param part "key"|"value"
---@return { fetch: function, codec: function }
function registry.of_source(source, fetched, topic, part)
  local endpoint, chosen = fetched.endpoint, {}
  local saved = registry.of(source):of(topic, part)
  local confirmed = Schemas.new(endpoint, locator(source), false):of(topic, part)
  local function choose(id)
    local schema, _, code = errors.catch(saved.find, saved, id)
    if not schema then return code and not endpoint and saved or fetched end
    if not endpoint or saved:owns(schema) or schema.registry ~= endpoint.name then return saved end
    return schema.used_for and fetched or confirmed
  end
  local function fetch(_, bytes)
    local id = assert(Schemas.id_of(bytes))
    chosen[id] = chosen[id] or choose(id)
    if chosen[id] == saved then return true end
    local done, message, code = chosen[id]:fetch(bytes)
    if not done then chosen[id] = nil end -- The source may save it later.
    return done, message, code
  end
  local function codec(_, bytes)
    local id = Schemas.id_of(bytes)
    return (chosen[id] or choose(id)):codec(bytes)
  end
  return { fetch = fetch, codec = codec }
end

--- Returns a function to call with each record buffer before it is written to `target`. That saves
--- the records' schemas there, and returns true or nil, message, code. Without a registry or saved
--- schemas it does not look at the records.
---@param source? any a store; nil for a partition directory
---@param target any a store
---@param given? table the option `registry`, instead of the source's
---@param topic? string
---@param target_topic? string
---@return fun(records: any): true?, string?, string?
function registry.carrier(source, target, given, topic, target_topic)
  local function nowhere() return { scope = "store", scheduler = Scheduler.blocking } end
  local from = source and not given and registry.of(source)
    or Schemas.new(endpoint_of(given), source and locator(source) or nowhere, false)
  return new_carrier(from, registry.of(target), topic, target_topic)
end

return registry
