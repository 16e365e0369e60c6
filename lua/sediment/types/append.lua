---@meta
-- The records and options of appends.

--- A duration such as "30m" or n .. "ms"; false and math.huge mean no deadline.
---@alias sediment.ttl string|number|false

--- A duration such as "5m" or n .. "ms", or a Unix time in milliseconds; 0 and false mean none.
---@alias sediment.delay string|number|false|{ time: number }

--- Pairs, or values by name.
---@alias sediment.given_headers
---| { [1]: string, [2]: string? }[]
---| table<string, string|number|(string|number)[]>

---@alias sediment.outcome "committed"|"partial" what a failed write has left in the log

--- They override what the topic declares. An append takes them only if it declares a format.
---@class sediment.format_options
---@field format? string a named format of the values; "string" stands for the bytes
---@field key_format? string the same for the keys

---@class sediment.append_options: sediment.format_options
---@field ttl? sediment.ttl tables hide the key after this time
---@field delay? sediment.delay a queue delivers the record only after this time
---@field timestamp? integer milliseconds since the epoch; default: the store's clock; -1: none
---@field headers? sediment.given_headers
---@field partition? integer default: by the topic's partitioner; in turn for records without a key
---@field sync? boolean wait until the record is durable

---@class sediment.batch_record
---@field ttl? sediment.ttl
---@field delay? sediment.delay
---@field key? any
---@field value? any
---@field timestamp? integer
---@field headers? sediment.given_headers

---@class sediment.batch_options: sediment.format_options
---@field partition? integer without it, all keys must map to the same one
---@field sync? boolean
---@field ttl? sediment.ttl for each record that has none of its own
---@field delay? sediment.delay likewise
---@field compression? "none"|"gzip"|"snappy"|"lz4"|"zstd"
