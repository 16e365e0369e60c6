-- The options `key_format` and `format` of a table. codec.lua has `format = "json"`.
local lazy = require "sediment.base.lazy"

local check = require "sediment.base.check"
local described_log = lazy.require "sediment.table.values.described_log"
local format = require "sediment.format"
local keyed = require "sediment.table.values.keyed"

local formats = {}

local NOT_SHARED = "%s = \"%s\" needs an in-memory table; for a shared one, convert the topic with "
  .. "a row mirror (sediment copy --changelog)"

-- "string" changes nothing, so it needs no conversion.
local function named(name)
  name = check.keyword(name)
  return name ~= "string" and name or nil
end

--- Returns what is wrong with a combination of options, each of which is valid.
---@param given table
---@return string?
function formats.problem(given)
  for _, option in ipairs { "key_format", "format" } do
    local name = named(given[option])
    if given.shared and format.is_described(name) then return NOT_SHARED:format(option, name) end
  end
  local keys = named(given.key_format)
  if keys and not format.is_described(keys) and (given.prefix or "") ~= "" then
    return keyed.NO_PREFIX
  end
  if named(given.format) == "json" and given.decode then
    return "format cannot be combined with decode: format chooses the decoder"
  end
end

--- The word that a snapshot's schema starts with. It says what the saved keys and values are.
---@param given table
---@return string
function formats.tag(given)
  local keys, values = named(given.key_format), named(given.format)
  local tag = values == "json" and "json-text" or values and "value=" .. values
  if given.decode then tag = tag and tag .. ",decoded" or "decoded" end
  return (keys and "key=" .. keys .. "," or "") .. (tag or "plain")
end

local function decode_keys(options, keys)
  local decode, indexes = options.decode, options.index
  options.on_change = options.on_change and keyed.callback(keys, options.on_change)
  options.index = indexes and {}
  for name, of in pairs(indexes or {}) do
    options.index[name] = function(value, key) return of(value, keys.text(key)) end
  end
  if decode then options.decode_key = keys.text end
end

--- Prepares the options of a table for its formats. Returns the log to read, the format of the
--- values, and that of the keys if the table is to be wrapped for it.
---@param log sediment.table.log
---@param scheduler sediment.scheduler
---@param store table
---@param name string
---@param options table as table_options.take returns them
---@return sediment.table.log, sediment.format?, sediment.format?
function formats.prepare(log, scheduler, store, name, options)
  local key_name, value_name = named(options.key_format), named(options.format)
  local keys = key_name and format.new("key", key_name, store)
  local values = value_name and value_name ~= "json" and format.new("value", value_name, store)
    or nil
  local described = keys and not keys.encode and keys or nil
  if described or values and not values.encode then
    log = described_log(log,
      { name = name, scheduler = scheduler, keys = described, values = values })
  end
  if described then
    options.is_readonly = ("a table with key_format = \"%s\" cannot be written"):format(key_name)
    return log, values
  end
  if keys then decode_keys(options, keys) end
  return log, values, keys
end

return formats
