-- Opens state tables: a topic's last value of every key, in memory or in a shared file.
local check = require "sediment.base.check"
local core = require "sediment.core"
local lazy = require "sediment.lazy"
local offsets = require "sediment.table.offsets"
local table_options = require "sediment.table.options"

local new_codec = lazy.func("sediment.table.codec", "new")
local open_in_memory = lazy.func "sediment.table.memory"
local open_shared = lazy.func "sediment.table.shared"

local state_table = {}

---@class sediment.table.host what resty.sediment adds
---@field pace fun(bytes: integer) called before each record is applied in memory; may yield
---@field scheduler sediment.table.scheduler

---@param log table the functions that read the topic: sediment.core, or those for a cluster
---@param host sediment.table.host|false
---@param store table
---@param name string
---@param options table already checked
---@return sediment.table?, string?, string?
function state_table.open_over(log, host, store, name, options)
  local topic, message, code = (log.open_topic or store.topic)(store, name)
  if code == "unknown_topic" then
    message = "there is no topic '" .. name .. "'; create it with store:topic(name, {})"
  end
  if not topic then return nil, message, code end
  local codec = { decode = false, encode = false }
  if options.decode or options.format then codec, message, code = new_codec(name, options) end
  if not codec then return nil, message, code end
  return (options.shared and open_shared or open_in_memory)({
    log = log, store = store, life = log.life(store), topic = topic, name = name,
    is_local = log == core, returned = offsets.new(),
    writer = topic, -- what put and delete append to
    decode = codec.decode, encode = codec.encode,
    positions = {}, -- partition -> the next offset to read
    ends = {}, -- partition -> the log end at the last update
    changes = 0, closed = false, was_deleted = false,
    pace = host and host.pace, scheduler = host and host.scheduler,
  }, options)
end

--- store:table for a local store.
---@param host sediment.table.host|false
---@return sediment.table?, string?, string?
function state_table.open_paced(host, store, name, options)
  check.store(store, "table")
  if type(name) ~= "string" then
    check.refuse("table", 1, "name: string expected, got " .. type(name), 1)
  elseif name:find("\0", 1, true) then
    check.refuse("table", 1, "name: a string without NUL expected", 1)
  end
  return state_table.open_over(core, host, store, name, table_options.take(options, host))
end

---@return sediment.table?, string?, string?
function state_table.open(store, name, options)
  return state_table.open_paced(false, store, name, options)
end

return state_table
