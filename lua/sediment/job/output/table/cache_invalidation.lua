-- The cached values that a job's script has got from its tables. It may have edited them, so the
-- tables forget them after the call, and an edit reaches neither a later record nor a retry.
--
-- Decoding a price list for each record would dominate a job. So a large value of a topic that the
-- job does not write is forgotten only after a failure.

---@class sediment.job.borrowed
---@field short table<table, table<string, true>>|false the keys of each table
---@field long table<table, table<string, true>>|false
local Borrowed = {}
Borrowed.__index = Borrowed

local LARGE_BYTES = 1024

---@return sediment.job.borrowed
function Borrowed.new() return setmetatable({ short = false, long = false }, Borrowed) end

--- Returns whether the script gets the table's cached value.
---@param tbl table
---@param key string
---@param is_read_only boolean
---@param is_get? boolean an iteration borrows only large values
---@return boolean
function Borrowed:grant(tbl, key, is_read_only, is_get)
  local _, _, text = tbl.holds(tbl, key)
  if not text then return false end
  local is_long = is_read_only and #text >= LARGE_BYTES
  if not (is_long or is_get) then return false end
  local term = is_long and "long" or "short"
  local tables = self[term] or {}
  self[term], tables[tbl] = tables, tables[tbl] or {}
  tables[tbl][key] = true
  return true
end

local function evict(self, term)
  if not self[term] then return end
  for tbl, keys in pairs(self[term]) do
    for key in pairs(keys) do tbl.before_write(tbl, key) end
  end
  self[term] = false
end

function Borrowed:end_call() evict(self, "short") end

function Borrowed:commit()
  evict(self, "short")
  self.long = false
end

function Borrowed:abort()
  evict(self, "short")
  evict(self, "long")
end

return Borrowed
