-- The parts of key ranges that a transaction has read.
local less = require("sediment.table.shared.sorted_keys").less
local ordered = require "sediment.table.shared.ordered"

local ranges = {}

---@class sediment.transaction.range
---@field tbl table
---@field low string inclusive
---@field high? string exclusive; nil if there is no bound

--- Adds an empty range to the list, and returns the function that extends it during an iteration.
---@param list sediment.transaction.range[]
---@param tbl table
---@param options sediment.range_options
---@return fun(key: string?) advance
function ranges.track(list, tbl, options)
  local start, stop, reverse, inclusive = ordered.bounds(options)
  local read = { tbl = tbl, low = "", high = "" }
  list[#list + 1] = read
  local first = start and (inclusive and start or start .. "\0") or ""
  return function(key)
    if reverse then
      read.low, read.high = key or stop or "", start or nil
    else
      read.low, read.high = first, key and key .. "\0" or stop or nil
    end
  end
end

local function precedes(a, b)
  if a.tbl.name ~= b.tbl.name then return less(a.tbl.name, b.tbl.name) end
  return less(a.low, b.low)
end

--- Returns the same keys as ranges that do not overlap, sorted by topic and key.
---@param list sediment.transaction.range[]
---@return sediment.transaction.range[]
function ranges.merged(list)
  local merged = {}
  table.sort(list, precedes)
  for _, read in ipairs(list) do
    local last = merged[#merged]
    local is_same_topic = last and last.tbl.name == read.tbl.name
    if is_same_topic and not less(last.high or read.low, read.low) then
      if last.high and (not read.high or less(last.high, read.high)) then last.high = read.high end
    elseif not read.high or less(read.low, read.high) then
      merged[#merged + 1] = { tbl = read.tbl, low = read.low, high = read.high }
    end
  end
  return merged
end

return ranges
