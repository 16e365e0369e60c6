-- Groups the versions of keys by hash in an anonymous temporary file, so that they can be compared
-- one bucket at a time. The file holds no values. A bucket is read from newest to oldest: each
-- chunk has its entries in that order, and points to the previous chunk.
local errors = require "sediment.base.errors"
local partitioner = require "sediment.topic.partitioner"

local RECORDS_PER_BUCKET, MAX_BUCKETS, CHUNK_BYTES = 8192, 1021, 4096

---@class sediment.spill
---@field file file*
---@field size integer
---@field buckets { entries: string[], bytes: integer, at: integer, length: integer }[]
local Spill = {}
Spill.__index = Spill

---@param result any
---@param message? string
---@return any
local function checked(result, message)
  if not result then errors.fail("temporary_file", "%s", message or "it is truncated") end
  return result
end

---@param records integer an upper bound
---@return sediment.spill
function Spill.new(records)
  local buckets = {}
  for i = 1, math.min(MAX_BUCKETS, math.floor(records / RECORDS_PER_BUCKET) + 1) do
    buckets[i] = { entries = {}, bytes = 0, at = 0, length = 0 }
  end
  local file = checked(io.tmpfile())
  file:setvbuf "no"
  return setmetatable({ file = file, size = 0, buckets = buckets }, Spill)
end

---@param self sediment.spill
---@param bucket table
local function flush(self, bucket)
  local parts, entries = { ("%d %d\n"):format(bucket.at, bucket.length) }, bucket.entries
  for i = #entries, 1, -1 do
    parts[#parts + 1] = entries[i]
  end
  local chunk = table.concat(parts)
  -- The command's `write` would make a failure fatal, but the caller can do without the file.
  local file = self.file --[[@as any]]
  local written, message = (file.raw_write or file.write)(file, chunk)
  if not written then file:close() end
  checked(written, message)
  bucket.entries, bucket.bytes, bucket.at, bucket.length = {}, 0, self.size, #chunk
  self.size = self.size + #chunk
end

---@param p integer
---@param offset integer
---@param key string
---@param value? string
---@param timestamp integer
function Spill:add(p, offset, key, value, timestamp)
  local bucket = self.buckets[partitioner.partition("murmur2", key, #self.buckets) + 1]
  local entry = ("%d %d%s%d %d;"):format(p, #key, value and "+" or "-", offset, timestamp) .. key
  bucket.entries[#bucket.entries + 1], bucket.bytes = entry, bucket.bytes + #entry
  if bucket.bytes >= CHUNK_BYTES then flush(self, bucket) end
end

---@param self sediment.spill
---@param bucket table
---@return table<string, table<string, string>> last by partition and key, as text
---@return table<string, true> candidates the keys that have a value in some partition
---@return table<string, string> partitions of each key, separated by spaces
local function read_bucket(self, bucket)
  local last, candidates, at, length = {}, {}, bucket.at, bucket.length
  local partitions = {}
  while length > 0 do
    checked(self.file:seek("set", at))
    local chunk = checked(self.file:read(length))
    local previous_at, previous_length, from = chunk:match "^(%d+) (%d+)\n()"
    while from <= #chunk do
      local p, size, version, first = chunk:match("^(%d+) (%d+)([^;]*);()", from)
      from, last[p] = first + tonumber(size), last[p] or {}
      local key = chunk:sub(first, from - 1)
      if not last[p][key] then
        last[p][key] = version
        partitions[key] = partitions[key] and partitions[key] .. " " .. p or p
        if version:sub(1, 1) == "+" then candidates[key] = true end
      end
    end
    at, length = tonumber(previous_at), tonumber(previous_length)
  end
  return last, candidates, partitions
end

---@param last table<string, table<string, string>>
---@param key string
---@param partitions string
---@return sediment.table.version[]
local function versions_of(last, key, partitions)
  local list = {}
  for p in partitions:gmatch "%d+" do
    local sign, offset, time = last[p][key]:match "^(.)(%d+) (.*)"
    list[#list + 1] = {
      partition = tonumber(p),
      offset = tonumber(offset),
      timestamp = tonumber(time),
      value = sign == "+",
    }
  end
  return list
end

--- Calls `visit` with a key's last record in each partition, unless all are tombstones. Closes
--- the file.
---@param visit fun(key: string, list: sediment.table.version[])
function Spill:drain(visit)
  for _, bucket in ipairs(self.buckets) do
    flush(self, bucket)
  end
  for _, bucket in ipairs(self.buckets) do
    local last, candidates, partitions = read_bucket(self, bucket)
    for key in pairs(candidates) do
      visit(key, versions_of(last, key, partitions[key]))
    end
  end
  self.file:close()
end

return Spill
