-- Rejects the JSON text of a tuple, such as "[7,1]", in a table that has the tuple but no key
-- format. A table that `load` has declared returns such keys, while its views have their bytes.
local lazy = require "sediment.base.lazy"
local usage = require "sediment.base.usage"

local probes = lazy.require "sediment.table.values.probes"
local tuple = lazy.require "sediment.format.tuple"

local tuple_texts = {}

local PROBLEM = "'%s' has the key %s as a tuple, but the call has passed it as text; open the "
  .. 'table with key_format = "tuple"'

local byte = string.byte
local BRACKET = byte "["

--- Call when a read has not found a key, and before a key is deleted.
---@param tbl table of stored keys, or a job's
---@param key string
function tuple_texts.check(tbl, key)
  if byte(key) ~= BRACKET then return end
  local declaration = (tbl.real or tbl).declaration
  if not declaration or declaration.given.key_format then return end
  local bytes = tuple.bytes(key)
  local is_meant = bytes and bytes ~= "" and probes.has(tbl, bytes) and not probes.has(tbl, key)
  if is_meant then usage.raise(PROBLEM:format(tbl.name, key)) end
end

return tuple_texts
