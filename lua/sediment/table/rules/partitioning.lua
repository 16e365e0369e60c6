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

local partitioning = {}

local function other_partitions(tbl, key, text, timestamp, p)
  local now = tbl.log.now(tbl.store)
  timestamp = check.whole(timestamp) and math.min(timestamp, now) or now
  local ours = { partition = p, offset = 0, timestamp = timestamp, value = text ~= nil }
  local list, others = tbl.versions_of(tbl, key), {}
  for _, version in ipairs(list) do
    local would_show = version.value
    if text ~= nil then would_show = versions.beats(version, ours) end
    if would_show and version.partition ~= p then others[#others + 1] = version.partition end
  end
  local home = text ~= nil and tbl.forgotten_in(tbl, key, p, timestamp)
  if home and not versions.find(list, home) then others[#others + 1] = home end
  return others[1] and others
end

-- For a key of which the table knows at most one version. `holder` is false if it cannot tell.
local function may_lose(tbl, key, text, options, holder, p)
  if holder == false then return true end
  if options and (options.partition or options.timestamp) then return true end
  if text == nil or tbl.partitions == 1 then return false end
  return tbl.forgotten_in(tbl, key, p, -1)
end

--- Returns the key's own partition, and the others that must be written before it, if any.
---
--- A plain put checks afterwards that its record has won. It leaves a key that the table lacks to
--- the topic, and gets only the other partitions that the table knows.
---@param tbl table
---@param key string
---@param text any nil for a deletion
---@param options? table
---@param must_win? boolean as soon as it is appended, as a conditional write or a transaction
---@return integer? partition
---@return integer[]? others
---@return boolean is_held whether the table has a version of the key
function partitioning.of(tbl, key, text, options, must_win)
  local holder, is_extended = tbl.locate(tbl, key)
  local is_held = holder and true or false
  local p = options and check.position(options.partition) or holder
  if not p and not must_win then return nil, nil, is_held end
  p = p or partitioner.partition(tbl.log.partitioner(tbl.topic), key, tbl.partitions)
  local may_need_others = is_extended
  if must_win and not is_extended then
    may_need_others = may_lose(tbl, key, text, options, holder, p)
  end
  if not may_need_others then return p, nil, is_held end
  return p, other_partitions(tbl, key, text, options and options.timestamp, p), is_held
end

return partitioning
