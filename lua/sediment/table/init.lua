-- Opens state tables: a topic's last value of every key, in memory or in a shared file.
local lazy = require "sediment.base.lazy"

local backend = require "sediment.table.backend"
local codecs = require "sediment.table.values.codec"
local fields = require "sediment.table.fields"
local formats = require "sediment.table.values.formats"
local keyed = require "sediment.table.values.keyed"
local open_in_memory = lazy.require "sediment.table.memory"
local open_shared = lazy.require "sediment.table.shared"
local background = require "sediment.table.update.background"
local warnings = require "sediment.table.rules.warnings"

local state_table = {}

---@param log sediment.table.log
---@param scheduler sediment.scheduler
---@param store table
---@param name string
---@param options table already checked
---@return sediment.table?, string?, string?
function state_table.open(log, scheduler, store, name, options)
  backend.check(log, options)
  if options.snapshot_name then scheduler:mode("table{snapshot=}", "work") end
  local topic, message, code = options.topic, nil, nil
  if not topic then topic, message, code = log.open_topic(store, name) end
  if code == "unknown_topic" then
    message = "there is no topic '" .. name .. "'; store:kv(name) creates one that keeps its keys"
  end
  if not topic then return nil, message, code end
  local codec = { decode = false, encode = false } ---@type table?
  local values, keys
  log, values, keys = formats.prepare(log, scheduler, store, name, options)
  local common = fields.new({ log = log, scheduler = scheduler, store = store, name = name }, topic)
  if options.decode or options.format then
    codec, message, code = codecs.new(name, options, values, warnings.of(common))
  end
  if not codec then return nil, message, code end
  common.decode, common.encode = codec.decode, codec.encode
  common.format = values or false
  common.has_callbacks = (options.on_change or options.decode or options.index) ~= nil
  common.pace = scheduler:pacer(options.follow or options.time) or false
  local asks = options.is_fresh and not (options.follow and log.waits_on_network)
  common.is_current = asks and log.is_current or false
  common.kv = options.is_fresh and { follows_cluster = not asks } or false
  local open = options.shared and open_shared or open_in_memory ---@type function
  local tbl
  tbl, message, code = open(common, options)
  if not tbl then return nil, message, code end
  if not options.follow or background.follow(tbl) then return keyed.wrap(tbl, keys) end
  tbl:close()
  error("bad argument #2 to 'table' (follow: the scheduler cannot start it from here; "
    .. "open the table inside a coroutine of the event loop)", 0)
end

return state_table
