-- How far one update of a cluster's table reads. It stops at offsets that no transaction straddles
-- (kafka/table/boundary.lua), so that each becomes visible all at once.
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"

local cut = {}

local PATIENCE_MS, RETRY_MS = 1000, 20
local NO_BOUNDARY = "topic %s has an open transaction, and atomic_tables is set; try again"

-- After a failed search, the next ones are short, so that an open transaction delays a table once.
local has_failed = setmetatable({}, { __mode = "k" })

local function resume(tbl, ...)
  failures.check_open(tbl)
  failures.must(...)
  return ...
end

--- Returns false if the number of partitions has changed.
---@param tbl table
---@param count integer of partitions
---@param position_of fun(p: integer): integer|false|nil how far the table shows a partition
---@return sediment.table.cut|false
function cut.take(tbl, count, position_of)
  local positions, taken_ms = {}, core.monotonic_ms()
  for p = 0, count - 1 do positions[p + 1] = position_of(p) or 0 end
  local is_required = tbl.log.is_atomic(tbl.store)
  local patience_ms = PATIENCE_MS
  if has_failed[tbl] and not is_required then patience_ms = RETRY_MS end
  local found, log_ends = resume(tbl, tbl.log.boundary(tbl.topic, positions, patience_ms))
  if not found then
    if is_required then failures.transient("busy", NO_BOUNDARY:format(tbl.name)) end
    has_failed[tbl] = true
    return { log_ends = {}, taken_ms = taken_ms }
  end
  local has_records = table.concat(found, " ") ~= table.concat(positions, " ")
  if has_records then
    -- A transaction may also have written to a partition that was added meanwhile.
    if resume(tbl, tbl.topic:partitions()) ~= count then return false end
    has_failed[tbl] = false
  end
  found.log_ends, found.taken_ms = log_ends or {}, taken_ms
  return found
end

return cut
