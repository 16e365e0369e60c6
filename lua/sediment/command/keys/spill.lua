-- Groups the versions of keys in a temporary file, so that they can be compared one bucket at a
-- time. The file holds no values.
local Spool = require "sediment.command.store.spool"
local errors = require "sediment.base.errors"
local versions = require "sediment.table.rules.versions"

local RECORDS_PER_BUCKET = 4096

---@class sediment.spill
---@field spool sediment.spool
local Spill = {}
Spill.__index = Spill

---@param records integer an upper bound
---@return sediment.spill
function Spill.new(records)
  local buckets = math.min(Spool.BUCKETS_MAX, math.floor(records / RECORDS_PER_BUCKET) + 1)
  return setmetatable({ spool = Spool.new(buckets) }, Spill)
end

--- A failure closes the file, because the caller may continue without it.
---@param p integer
---@param offset integer
---@param key string
---@param value? string
---@param timestamp integer
function Spill:add(p, offset, key, value, timestamp)
  local spool = self.spool
  local _, message, code = errors.catch(spool.add, spool, key, value and "", p, offset, timestamp)
  if not message then return end
  spool:close()
  errors.fail(code, "%s", message)
end

---@param spool sediment.spool
---@param bucket integer
---@return table<string, sediment.table.version[]> lists by key, its last record in each partition
local function read_bucket(spool, bucket)
  local lists = {}
  for key, value, p, offset, timestamp in spool:entries(bucket) do
    local list = lists[key] or {}
    local version = versions.find(list, p)
    if not version then
      version = { partition = p, offset = offset, timestamp = timestamp, value = false }
      lists[key], list[#list + 1] = list, version
    end
    version.offset, version.timestamp, version.value = offset, timestamp, value ~= nil
  end
  return lists
end

local function has_value(list)
  for _, version in ipairs(list) do
    if version.value then return true end
  end
  return false
end

--- Calls `visit` with a key's last record in each partition, unless all are tombstones. Closes
--- the file.
---@param visit fun(key: string, list: sediment.table.version[])
function Spill:drain(visit)
  for bucket = 1, self.spool.buckets do
    for key, list in pairs(read_bucket(self.spool, bucket)) do
      if has_value(list) then visit(key, list) end
    end
  end
  self.spool:close()
end

return Spill
