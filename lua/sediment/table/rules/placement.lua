-- The partitions that a table's write goes to. A table provides:
--
--   locate(self, key)              returns the winning partition, and whether there may be others
--   versions_of(self, key)
--   forgotten_in(self, key, p, timestamp)
--
-- A write goes to the partition that holds the key, which keeps the key's records in order. It is
-- also written wherever a record of the key would still win, or would after a tombstone expires.
-- Those partitions come first, so that an interrupted write does not uncover an older value.
local check = require "sediment.base.check"
local partitioner = require "sediment.topic.partitioner"
local versions = require "sediment.table.rules.versions"

local placement = {}

local function rivals_of(tbl, key, text, timestamp, p)
  local now = tbl.log.now(tbl.store)
  timestamp = check.whole(timestamp) and math.min(timestamp, now) or now
  local ours = { partition = p, offset = 0, timestamp = timestamp, value = text ~= nil }
  local list, rivals = tbl.versions_of(tbl, key), {}
  for _, version in ipairs(list) do
    local is_rival = version.value
    if text ~= nil then is_rival = versions.beats(version, ours) end
    if is_rival and version.partition ~= p then rivals[#rivals + 1] = version.partition end
  end
  local home = text ~= nil and tbl.forgotten_in(tbl, key, p, timestamp)
  if home and not versions.find(list, home) then rivals[#rivals + 1] = home end
  return rivals[1] and rivals
end

--- Returns the key's own partition, and the others that must be written before it, if any.
---
--- A plain put checks afterwards that its record has won. It leaves a key that the table lacks to
--- the topic, and gets only the rivals that the table knows.
---@param tbl table
---@param key string
---@param text any nil for a deletion
---@param options? table
---@param must_win? boolean as soon as it is appended, as a conditional write or a transaction
---@return integer? partition
---@return integer[]? rivals
---@return boolean is_held whether the table has a version of the key
function placement.of(tbl, key, text, options, must_win)
  local holder, is_extended = tbl.locate(tbl, key)
  local given = options and check.position(options.partition)
  local timestamp = options and options.timestamp
  local p = given or holder or nil
  if must_win and not p then
    p = partitioner.partition(tbl.log.partitioner(tbl.topic), key, tbl.partitions)
  end
  local may_lose = is_extended or must_win and (given or timestamp or holder == false
    or text ~= nil and tbl.partitions > 1 and tbl.forgotten_in(tbl, key, p, -1))
  local rivals = p and may_lose and rivals_of(tbl, key, text, timestamp, p) or nil
  return p, rivals, holder and true or false
end

return placement
