-- Lists of a key's versions: its last record in each partition (csrc/table/versions.h).
local core = require "sediment.core"

local versions = {}

---@class sediment.table.version
---@field partition integer
---@field offset integer
---@field timestamp integer
---@field deadline? integer only where the value is kept too
---@field value? string|boolean false or nil for a tombstone; true if it is not kept in memory

---@param a sediment.table.version
---@param b sediment.table.version
---@return boolean
function versions.beats(a, b)
  return core.version_beats(a.timestamp, a.value, a.partition, b.timestamp, b.value, b.partition)
end

---@param list sediment.table.version[]
---@return sediment.table.version?
function versions.winner(list)
  local winner = list[1]
  for i = 2, #list do
    if versions.beats(list[i], winner) then winner = list[i] end
  end
  return winner
end

---@param list sediment.table.version[]
---@param p integer
---@return sediment.table.version?
function versions.find(list, p)
  for _, version in ipairs(list) do
    if version.partition == p then return version end
  end
end

--- Returns a new list, in which `version` replaces that of partition `p`.
---@param list sediment.table.version[]
---@param p integer
---@param version? sediment.table.version
---@return sediment.table.version[]
function versions.replace(list, p, version)
  local new = { version }
  for _, other in ipairs(list) do
    if other.partition ~= p then new[#new + 1] = other end
  end
  return new
end

--- Whether retention or compaction has removed the record, or is about to.
---@param version sediment.table.version
---@param start integer
---@param purge_floor integer
---@return boolean
function versions.is_cleaned_up(version, start, purge_floor)
  if version.offset < start then return true end
  local is_tombstone = not version.value
  return is_tombstone and version.offset <= purge_floor
end

return versions
