-- Entries that may not fit into memory, in a temporary file in $TMPDIR. The file has no name, so a
-- killed command leaves nothing behind. Few entries need no file.
--
-- Each entry goes to the bucket of its key's hash, so that a command can compare all entries of a
-- key while only one bucket's keys are in memory. A failure raises the code "temporary_file".
local core = require "sediment.core"

---@class sediment.spool
---@field buckets integer how many
---@field lists any see csrc/lua/bulk/spool.c
local Spool = { BUCKETS_MAX = 1024 }
Spool.__index = Spool

---@param buckets? integer by default one, which has all entries in their order
---@return sediment.spool
function Spool.new(buckets)
  return setmetatable({ buckets = buckets or 1, lists = core.spool(buckets or 1) }, Spool)
end

---@param key string
---@param value? string
---@param first? integer
---@param second? integer
---@param third? integer
function Spool:add(key, value, first, second, third)
  self.lists:add(key, value, first, second, third)
end

--- Begins an iteration in C.
function Spool:rewind() self.lists:rewind(1) end

--- Iterates over the arguments of `add` for one bucket, in their order. An absent number is 0. Only
--- one iteration can be in progress.
---@param bucket? integer from 1
---@return fun(lists: any): string, string, integer, integer, integer
---@return any
function Spool:entries(bucket)
  self.lists:rewind(bucket or 1)
  return self.lists.next, self.lists
end

--- Frees the file's space.
function Spool:close() self.lists:close() end

return Spool
