-- Tells which record the offset in a conditional write means.
--
-- Each partition numbers its own records, so a key that has moved can have had one offset twice.
-- A handle therefore remembers the partitions of the offsets that it has recently returned.
local offsets = {}

local GENERATION_KEYS = 4096

-- In place of a partition: the offset may mean an older record; a write has been told so.
local AMBIGUOUS, REPORTED = -1, -2

---@class sediment.table.offsets
---@field young table<string, integer[]> offset and partition
---@field old table<string, integer[]>
---@field size integer

---@return sediment.table.offsets
function offsets.new() return { young = {}, old = {}, size = 0 } end

---@param self sediment.table.offsets
---@param key string
---@param offset integer
---@param p integer
function offsets.remember(self, key, offset, p)
  local known = self.young[key] or self.old[key]
  if known and known[1] == offset and known[2] ~= p and known[2] ~= REPORTED then p = AMBIGUOUS end
  if known and self.young[key] then
    known[1], known[2] = offset, p
    return
  end
  if self.size == GENERATION_KEYS then self.young, self.old, self.size = {}, self.young, 0 end
  self.young[key], self.size = { offset, p }, self.size + 1
end

--- The same for a write's result, unless an earlier caller was given that offset.
---@param self sediment.table.offsets
---@param key string
---@param offset integer
---@param p integer
function offsets.written(self, key, offset, p)
  local known = self.young[key] or self.old[key]
  if not known or known[1] ~= offset then offsets.remember(self, key, offset, p) end
end

--- After the topic was recreated, none of them means a record of the new one.
---@param self sediment.table.offsets
function offsets.invalidate(self)
  for _, generation in ipairs { self.young, self.old } do
    for _, known in pairs(generation) do known[2] = AMBIGUOUS end
  end
end

-- Whether the record at an offset is the key's; nil if the log does not have it.
local function has_key(state, key, p, offset)
  local reader = state.log.reader(state.topic, p, offset, false)
  if not reader then return nil end
  local found, its_key = reader:next()
  reader:close()
  if found == offset then return its_key == key end
end

--- Whether the caller may mean another record than the one at `offset` in partition `p`.
---@param state table
---@param key string
---@param offset integer
---@param p integer
---@return boolean
function offsets.is_ambiguous(state, key, offset, p)
  local known = state.returned.young[key] or state.returned.old[key]
  if known and known[1] == offset then
    if known[2] ~= p then known[2] = REPORTED end
    return known[2] ~= p
  end
  for _, other in ipairs(state.partitions > 1 and state.versions_of(state, key) or {}) do
    local q = other.partition
    local has_passed = q ~= p and other.offset >= offset
    if has_passed and has_key(state, key, q, offset) ~= false then return true end
  end
  -- A table forgets tombstones in the key's default partition, so `versions_of` omits that one.
  local home = state.partitions > 1 and state.forgotten_in(state, key, p, -1)
  if not home or (state.positions[home] or math.huge) <= offset then return false end
  return has_key(state, key, home, offset) == true
end

return offsets
