-- The hash functions that map a key to a partition: the values of the topic config `partitioner`.
local core = require "sediment.core"

local partitioner = {}

--- The default comes first.
---@type string[]
partitioner.names = { "murmur2", "crc32", "fnv1a" }

--- Returns the partition, from 0 to count - 1.
---@type fun(name: string, key: string, count: integer): integer
partitioner.partition = core.key_partition

return partitioner
