-- The hooks that the row loops of CSV and JSON share; see csrc/lua/rows/loop.h.
local fields = require "sediment.command.produce.fields"
local nulls = require "sediment.command.produce.nulls"
local tuple = require "sediment.format.tuple"

local row_hooks = {}

local BAD_PART = "the key has a null, a boolean, a list or an object in column '%s'%s"
local OTHER_FORMAT = "the key is a tuple, but --key-format or the topic's key.format is %s"
local FLOAT_KEY = "the key %s is stored as written, not as %s"
local ROUNDED_KEY = "the key %s looks like an id that a spreadsheet has rounded"
local SPELLED_KEY = "the key %s is stored as written, so a join by its number will miss it"

--- Checks the types of a key of several fields. Its parts have the types that they have in the row.
---@param sink sediment.sink
---@param names string[]
---@param parts string[] as JSON
---@return boolean stays_list whether the key's format will encode it
local function check_tuple(sink, names, parts)
  local types = {}
  for i, name in ipairs(names) do
    types[i] = parts[i]:find '^"' and "string" or parts[i]:find "^[-%d]" and "number"
      or sink.reject(BAD_PART, name, nulls.key_hint(sink.given))
    if parts[i] == '""' then sink:note_empty_key_part(name) end
  end
  local list, shape = "[" .. table.concat(parts, ",") .. "]", table.concat(types)
  local format = sink.given.key_format ~= "string" and sink.given.key_format
  if format and format ~= "tuple" then sink.reject(OTHER_FORMAT, format) end
  if shape ~= sink.key_shape then sink:check_key_types(list, types) end
  sink.key_shape = shape
  return format == "tuple"
end

--- Adds the sink and the hooks to the options of a loop.
---@param options table
---@param sink sediment.sink
---@param key_names string[]
function row_hooks.add(options, sink, key_names)
  options.sink = sink
  function options.reject_encoding() sink.reject(fields.NOT_UTF8) end
  function options.read_time(word) return fields.timestamp(sink, word or "null") end
  function options.check_tuple(parts) return check_tuple(sink, key_names, parts) end
  function options.encode_tuple(list)
    return tuple.bytes(list) or sink.reject("the key %s is not valid", list)
  end
  -- pandas writes integers in this way if their column has a gap.
  function options.doubt_float_key(key)
    sink:doubt_float_key(FLOAT_KEY:format(key, key:sub(1, -3)))
  end
  function options.doubt_rounded_key(key) sink:doubt("key", ROUNDED_KEY, key) end
  function options.doubt_spelled_key(key) sink:doubt("key", SPELLED_KEY, key) end
end

return row_hooks
