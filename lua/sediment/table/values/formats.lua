-- The options `key_format` and `format` of a table. codec.lua has `format = "json"`.
local lazy = require "sediment.base.lazy"

local check = require "sediment.base.check"
local code_digest = lazy.require "sediment.base.code_digest"
local described_log = lazy.require "sediment.table.values.described_log"
local format = require "sediment.format"
local keyed = require "sediment.table.values.key_format"

local formats = {}

local NOT_SHARED = "%s = \"%s\" needs an in-memory table; for a shared one, convert the topic with "
  .. "a row mirror (sediment copy --changelog)"

-- "string" changes nothing, so it needs no conversion.
local function named(name)
  name = check.keyword(name)
  if not name or name == "string" then return nil end
  return name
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
  local has_prefix = (given.prefix or "") ~= ""
  local stores_encoded_keys = keys and not format.is_described(keys)
  if has_prefix and stores_encoded_keys then return keyed.NO_PREFIX end
end

--- The word that a snapshot's schema starts with. It says what the saved keys and values are.
---@param given table
---@return string
function formats.tag(given)
  local keys, values, words = named(given.key_format), named(given.format), {}
  if values then words[1] = values == "json" and "json-text" or "value=" .. values end
  if given.decode then
    local digest = given.snapshot and code_digest(given.decode) or "0" -- C has no code to compare.
    words[#words + 1] = "decoded=" .. digest
  end
  if not words[1] then words[1] = "plain" end
  if keys then table.insert(words, 1, "key=" .. keys) end
  return table.concat(words, ",")
end

local function decode_keys(options, keys)
  if options.decode then options.decode_key = keys.text end
  if options.on_change then options.on_change = keyed.callback(keys, options.on_change) end
  if not options.index then return end
  local indexes = {}
  for name, of in pairs(options.index) do
    indexes[name] = function(value, key) return of(value, keys.text(key)) end
  end
  options.index = indexes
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
  local keys, values
  if key_name then keys = format.new("key", key_name, store, name) end
  if value_name and value_name ~= "json" then
    values = format.new("value", value_name, store, name)
  end
  local described = { name = name, scheduler = scheduler, values = values }
  if keys and not keys.encode then
    described.keys = keys
    options.is_readonly = ("a table with key_format = \"%s\" cannot be written"):format(key_name)
    return described_log(log, described), values
  end
  if values and not values.encode then log = described_log(log, described) end
  if keys then decode_keys(options, keys) end
  return log, values, keys
end

return formats
