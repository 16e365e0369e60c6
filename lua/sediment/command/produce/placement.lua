-- Whether a dump has all events of each row in one partition. It does not say how many partitions
-- its topic had, so this keeps the numbers that explain where every key is.
local partitioner = require "sediment.topic.partitioner"
local registry = require "sediment.registry"

local PARTITIONS_MAX = 4096

local function schema_of(key)
  return key:sub(1, registry.is_framed(key) and 5 or key:find('"payload":', 1, true) or 0)
end

--- Returns a function to call with each record, which returns false once a row may have moved.
---@return fun(key: string?, p: number?): boolean
return function()
  local counts, schema = {}, nil
  for count = 1, PARTITIONS_MAX do counts[count] = count end
  return function(key, p)
    schema = schema or key and schema_of(key)
    local is_alike = key and schema_of(key) == schema
    for i = #counts, 1, -1 do
      if not (key and is_alike and partitioner.partition("murmur2", key, counts[i]) == p) then
        table.remove(counts, i)
      end
    end
    return counts[1] ~= nil
  end
end
