-- Tells which record the offset in a conditional write means.
--
-- Each partition numbers its own records, so a key that has moved can have had one offset twice.
-- `if_partition` settles that. For writes without it, a handle remembers the partitions of the
-- offsets that it has recently returned.
local offsets = {}

local GENERATION_KEYS = 4096

-- In place of a partition: the offset may mean a record of another partition, or of a deleted
-- topic, or a write has already been rejected for that.
local AMBIGUOUS, RECREATED, REPORTED = -1, -2, -3

---@class sediment.table.returned_offsets
---@field young table<string, table> `offset`, `partition`, and `is_written` if no read has them
---@field old table<string, table>
---@field size integer
---@field old_end number lower offsets may be from a deleted topic of the same name

---@return sediment.table.returned_offsets
function offsets.new() return { young = {}, old = {}, size = 0, old_end = 0 } end

---@param self sediment.table.returned_offsets
---@param key string
---@param offset integer
---@param p integer
---@param is_written? true
function offsets.remember(self, key, offset, p, is_written)
  local known = self.young[key] or self.old[key]
  local is_reused = known and known.offset == offset and known.partition ~= p
  if is_reused and known.partition ~= REPORTED then p = math.min(known.partition, AMBIGUOUS) end
  if known and self.young[key] then
    known.offset, known.partition, known.is_written = offset, p, is_written
    return
  end
  if self.size == GENERATION_KEYS then self.young, self.old, self.size = {}, self.young, 0 end
  self.young[key] = { offset = offset, partition = p, is_written = is_written }
  self.size = self.size + 1
end

--- The same for a write's result, unless an earlier caller was given that offset.
---@param self sediment.table.returned_offsets
---@param key string
---@param offset integer
---@param p integer
function offsets.written(self, key, offset, p)
  local known = self.young[key] or self.old[key]
  if not known or known.offset ~= offset then offsets.remember(self, key, offset, p, true) end
end

--- After the topic was recreated, none of them means a record of the new one.
---@param self sediment.table.returned_offsets
---@param old_end? number if given, lower offsets that are not remembered are ambiguous too
function offsets.invalidate(self, old_end)
  self.old_end = math.max(self.old_end, old_end or 0)
  for _, generation in ipairs { self.young, self.old } do
    for _, known in pairs(generation) do known.partition = RECREATED end
  end
end

-- Whether the record at an offset is the key's; nil if the log does not have it.
local function has_key(tbl, key, p, offset)
  local reader = tbl.log.reader(tbl.topic, p, offset, false)
  if not reader then return nil end
  local found, its_key = reader:next()
  reader:close()
  if found == offset then return its_key == key end
end

-- Whether the key has had the offset in a partition other than `p`; nil if the log cannot tell.
local function is_repeated(tbl, key, offset, p)
  if tbl.partitions == 1 then return false end
  -- A table forgets tombstones in the key's default partition, so `versions_of` omits that one.
  local home = tbl.forgotten_in(tbl, key, p, -1)
  local home_has_passed = home and (tbl.positions[home] or math.huge) > offset
  if home_has_passed and has_key(tbl, key, home, offset) then return true end
  local is_certain = true
  for _, other in ipairs(tbl.versions_of(tbl, key)) do
    if other.partition ~= p and other.offset >= offset then
      local found = has_key(tbl, key, other.partition, offset)
      if found then return true end
      is_certain = is_certain and found ~= nil
    end
  end
  if is_certain then return false end
end

--- Whether the caller may mean another record than the one at `offset` in partition `p`.
---@param tbl table
---@param key string
---@param offset integer
---@param p integer
---@param names_partition boolean whether the caller has named `p`
---@return boolean
function offsets.is_ambiguous(tbl, key, offset, p, names_partition)
  local known = tbl.returned.young[key] or tbl.returned.old[key]
  if not known or known.offset ~= offset then
    if offset < tbl.returned.old_end then return true end
    return not names_partition and is_repeated(tbl, key, offset, p) ~= false
  end
  if names_partition and known.partition ~= RECREATED then return false end
  if known.partition ~= p then
    known.partition = REPORTED
    return true
  end
  -- A retry reads the entry first, so only that has to overrule the log.
  return known.is_written == true and is_repeated(tbl, key, offset, p) == true
end

return offsets
