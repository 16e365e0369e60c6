-- The library's own access to the stored bytes, whatever formats a topic declares.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local raw = {}

local NONE = {}

--- By the userdata of a program's handle, its formats until it has found a record.
---@type table<any, sediment.first_load.watch>
raw.watches = setmetatable({}, { __mode = "k" })

-- The metatable of the options of a consumer that ignores declarations.
local RawConsumer = {}

--- As store:topic, but the handle neither encodes nor decodes.
---@param store any
---@param name string
---@param config? table
---@return sediment.topic?, string?, string?
function raw.topic(store, name, config)
  -- store:topic would load and prepare the declared formats, only for them to be dropped here.
  local is_plain_open = not config and type(store) == "userdata" and check.is_local(store)
  if is_plain_open then return check.relay_to(2, "topic", pcall(core.store.topic, store, name)) end
  local topic, message, code = store:topic(name, config)
  if not topic then return nil, message, code end
  topic = type(topic) == "table" and rawget(topic, "raw") or topic
  raw.watches[type(topic) == "table" and rawget(topic, "plain") or topic] = nil
  return topic
end

--- The same for a topic that may not exist. Returns nil in that case, and raises other failures.
---@param store any
---@param name string
---@return sediment.topic?
function raw.find_topic(store, name)
  return errors.unless("unknown_topic", raw.topic, store, name)
end

--- Returns a copy of the options of a table, in which each format that they do not name is
--- "string".
---@param given? table
---@return table
function raw.options(given)
  given = given or NONE
  local options = check.copy_with(given, "key_format", given.key_format or "string")
  if not (options.format or options.decode) then options.format = "string" end
  return options
end

--- As store:consumer. Unlike the format "string", it does not touch the records.
---@param store any
---@param options any
---@return sediment.consumer?, string?, string?
function raw.consumer(store, options)
  if type(options) ~= "table" then return store:consumer(options) end -- It rejects them.
  local copy = check.copy_with(options, "topics", options.topics)
  return store:consumer(setmetatable(copy, RawConsumer))
end

--- Whether a consumer's options come from `raw.consumer`.
---@param options table
---@return boolean
function raw.is_consumer(options) return getmetatable(options) == RawConsumer end

return raw
