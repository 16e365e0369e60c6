-- Finds the formats that a topic declares with its configs `format` and `key.format`.
--
-- A local store saves them. A cluster cannot, so each of its stores remembers the ones that the
-- program has passed to it.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local declared = {}

declared.CONFIGS = { "format", "key.format" }

local UNDECLARED = "string"
local NONE = {}

-- By a cluster's store and then by topic, the configs that declare a format.
---@type table<any, table<string, table<string, string>>>
local remembered = setmetatable({}, { __mode = "k" })

-- Under a scheduler, a cluster's store is a Lua table with the class name of a local one.
local function can_save(store) return type(store) == "userdata" and check.is_local(store) end

local function remembered_configs(store, name) return (remembered[store] or NONE)[name] or NONE end

-- ---- finding ----

local function peek(store, name)
  if not core.check_topic_name(name) then return nil end
  return errors.unless("unknown_topic", core.peek_topic, store, name)
end

--- Returns nil for each part without a declaration. A missing topic declares nothing, and other
--- failures to open it are raised.
---@param store any
---@param name string
---@param topic? any its raw handle, which saves opening another
---@return string? format
---@return string? key_format
function declared.find(store, name, topic)
  if not can_save(store) then
    local configs = remembered_configs(store, name)
    return configs.format, configs["key.format"]
  end
  topic = topic or peek(store, name)
  if not topic then return nil end
  return core.declared_formats(topic)
end

--- Returns the configs that a script defines for a topic, if they have a format.
---@param script table
---@param name string
---@return table<string, any>?
function declared.defined_in(script, name)
  for _, definition in ipairs(script.definitions or NONE) do
    local config = definition.config
    local has_format = config.format or config["key.format"]
    if has_format and definition.name == name then return config end
  end
end

local function overridden(format, defined)
  if defined == UNDECLARED then return nil end
  return defined or format
end

--- A run never alters a topic, so the formats that its script defines replace the topic's.
---@param script table
---@param name string
---@param format? string the topic's
---@param key_format? string
---@return string? format, string? key_format
function declared.with_definitions(script, name, format, key_format)
  local config = declared.defined_in(script, name) or NONE
  return overridden(format, config.format), overridden(key_format, config["key.format"])
end

-- ---- a cluster ----

local function topics_of(store)
  remembered[store] = remembered[store] or {}
  return remembered[store]
end

--- Takes the formats from a change of a topic's configs.
---@param store any on a cluster
---@param name string
---@param set table<string, any> parsed values by dotted name
---@param reset? string[] dotted names
function declared.remember(store, name, set, reset)
  local is_reserved = name == "__consumer_offsets" or name:find "^__sediment_"
  if is_reserved then return end
  local before, after = remembered_configs(store, name), {}
  for _, config in ipairs(declared.CONFIGS) do
    local is_reset = check.contains(reset or NONE, config)
    local value = set[config] or not is_reset and before[config]
    if value and value ~= UNDECLARED then after[config] = value end
  end
  topics_of(store)[name] = next(after) and after or nil
end

--- Takes the formats from a script's definitions of topics, unless the store saves its own.
---@param store any
---@param definitions { name: string, config: table }[]
function declared.remember_definitions(store, definitions)
  if can_save(store) then return end
  for _, definition in ipairs(definitions) do
    declared.remember(store, definition.name, definition.config)
  end
end

--- Call it when a cluster's topic has been deleted.
---@param store any
---@param name string
function declared.forget(store, name) topics_of(store)[name] = nil end

--- Lets a second connection to a cluster have the formats of the first.
---@param first any
---@param second any
function declared.share(first, second) remembered[second] = topics_of(first) end

--- Adds the two configs to a cluster's description of a topic.
---@param store any
---@param name string
---@param described table<string, { value: any, source: string }>
function declared.describe(store, name, described)
  local configs = remembered_configs(store, name)
  for _, config in ipairs(declared.CONFIGS) do
    local source = configs[config] and "topic" or "default"
    described[config] = { value = configs[config] or UNDECLARED, source = source }
  end
end

return declared
