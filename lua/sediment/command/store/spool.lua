-- Entries that may not fit into memory, in a temporary file in $TMPDIR. The file has no name, so a
-- killed command leaves nothing behind. Few entries need no file.
--
-- Each entry goes to the bucket of its key's hash, so that a command can compare all entries of a
-- key while only one bucket's keys are in memory. A failure raises the code "temporary_file".
local core = require "sediment.core"
local errors = require "sediment.base.errors"

---@class sediment.spool
---@field buckets integer how many
---@field private lists any see csrc/lua/bulk/spool.c
local Spool = { BUCKETS_MAX = 1024 }
Spool.__index = Spool

local function fail(message) errors.fail("temporary_file", "%s", message) end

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
  local ok, message = self.lists:add(key, value, first, second, third)
  if not ok then fail(message) end
end

local function next_entry(lists)
  local key, value, first, second, third = lists:next()
  if not key and value then fail(value) end
  return key, value, first, second, third
end

--- Iterates over the arguments of `add` for one bucket, in their order. An absent number is 0. Only
--- one iteration can be in progress.
---@param bucket? integer from 1
---@return fun(lists: any): string, string, integer, integer, integer
---@return any
function Spool:entries(bucket)
  self.lists:rewind(bucket or 1)
  return next_entry, self.lists
end

--- Frees the file's space.
function Spool:close() self.lists:close() end

return Spool
