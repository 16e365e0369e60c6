-- A read-only user's view of a shared table: the file, plus in private memory the records that no
-- writer has applied to it yet. Without a usable file, that is all records.
--
-- It has the read methods of a map (csrc/lua/table/map.c).
local Overlay = {}
Overlay.__index = Overlay

---@param base table|false the map
---@return table
function Overlay.new(base)
  return setmetatable({
    base = base,
    records = {}, size = 0, -- key -> { value or false, offset, timestamp, partition }
    partitions = {}, -- partition -> { position, checked, start, ... }
  }, Overlay)
end

local function is_expired(self, offset, p)
  local partition = self.partitions[p]
  return partition ~= nil and offset < partition.start
end

local function is_in_base(self, record)
  return self.base and (self.base:position(record[4]) or 0) > record[2]
end

---@param key string
---@param record table?
function Overlay:set(key, record)
  if record and not record[1] and not self.base then record = nil end
  self.size = self.size + (record and 1 or 0) - (self.records[key] and 1 or 0)
  self.records[key] = record
end

--- Drops the records that have expired or reached the file.
function Overlay:prune()
  for key, record in pairs(self.records) do
    if is_expired(self, record[2], record[4]) or is_in_base(self, record) then self:set(key) end
  end
  if self.size == 0 then self.records = {} end
end

---@param key string
---@return string|false|nil value
---@return integer? offset, integer? timestamp, integer? partition
function Overlay:entry(key)
  local record = self.records[key]
  if record and not is_in_base(self, record) then
    if not record[1] then return nil end
    return record[1], record[2], record[3], record[4]
  end
  if not self.base then return nil end
  local value, offset, timestamp, p = self.base:entry(key)
  if value and is_expired(self, offset, p) then return nil end
  return value, offset, timestamp, p
end

---@return table cursor visits the private keys, and then the others in the file
function Overlay:cursor()
  local keys, private, inner = {}, {}, self.base and self.base:cursor()
  for key in pairs(self.records) do keys[#keys + 1], private[key] = key, true end

  local function advance(_, at, prefix)
    for i = at + 1, #keys do
      local value, offset, timestamp, p = self:entry(keys[i])
      if value == false then return false end
      if value and keys[i]:sub(1, #prefix) == prefix then
        return i, keys[i], value, offset, timestamp, p
      end
    end
    at = math.max(0, at - #keys)
    while inner do
      local key, value, offset, timestamp, p
      at, key, value, offset, timestamp, p = inner:next(at, prefix)
      if not at then return at end
      if not private[key] and not is_expired(self, offset, p) then
        return at + #keys, key, value, offset, timestamp, p
      end
    end
  end

  return { next = advance, close = function() return inner and inner:close() end }
end

local function count_by_scan(self)
  local cursor, count = self:cursor(), 0
  local at = cursor:next(0, "")
  while at do at, count = cursor:next(at, ""), count + 1 end
  cursor:close()
  return at == nil and count
end

---@return integer|false keys
---@return integer? file_bytes
function Overlay:count()
  if not self.base then return self.size, 0 end
  local count, bytes, _, expiring = self.base:count()
  if not count then return false end
  local total = count
  for p, partition in pairs(self.partitions) do
    local _, _, start = self.base:position(p)
    expiring = expiring or not start or (start >= 0 and start < partition.start)
  end
  for key in pairs(self.records) do
    total = total + (self:entry(key) and 1 or 0) - (self.base:entry(key) and 1 or 0)
  end
  -- The sum is wrong if a writer has meanwhile applied some of those keys.
  if expiring or (self.size > 0 and self.base:count() ~= count) then
    return count_by_scan(self), bytes
  end
  return total, bytes
end

---@param p integer
---@return integer position, integer checked, integer start
function Overlay:position(p)
  local partition = self.partitions[p]
  if not partition then return 0, 0, -1 end
  return partition.position, partition.checked, partition.start
end

return Overlay
