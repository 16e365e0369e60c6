-- How far one update of a cluster's table reads. It stops at offsets that no transaction straddles
-- (kafka/table/boundary.lua), so that each becomes visible all at once.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local transient = require "sediment.base.transient"

local cut = {}

local PATIENCE_MS, RETRY_MS = 1000, 20
local NO_BOUNDARY = "topic %s has an open transaction, and atomic_tables is set; try again"

-- After a failed search, the next ones are short, so that an open transaction delays a table once.
local has_failed = setmetatable({}, { __mode = "k" })

local function is_closed(tbl) return tbl.closed or tbl.life.closed end

--- Returns false if the number of partitions has changed.
---@param tbl table
---@param count integer of partitions
---@param position_of fun(p: integer): integer|false|nil how far the table shows a partition
---@return sediment.table.cut|false|nil, string?, string?
function cut.take(tbl, count, position_of)
  local positions, taken_ms = {}, core.monotonic_ms()
  local is_required = tbl.log.is_atomic(tbl.store)
  for p = 0, count - 1 do positions[p + 1] = position_of(p) or 0 end
  local patience_ms = has_failed[tbl] and not is_required and RETRY_MS or PATIENCE_MS
  local found, log_ends, code = tbl.log.boundary(tbl.topic, positions, patience_ms)
  local is_idle = found and table.concat(found, " ") == table.concat(positions, " ")
  if found and not (is_idle or is_closed(tbl)) then
    -- A transaction may also have written to a partition that was added meanwhile.
    local latest_count, message, its_code = tbl.topic:partitions()
    if not latest_count then return nil, message, its_code end
    if latest_count ~= count and not is_closed(tbl) then return false end
  end
  if is_closed(tbl) then return backend.closed() end
  if found == nil then return nil, log_ends, code end
  if not found and is_required then
    return transient.fail(NO_BOUNDARY:format(tbl.name), "busy")
  end
  if not is_idle then has_failed[tbl] = not found end
  local offsets = found or {}
  offsets.log_ends, offsets.taken_ms = found and log_ends or {}, taken_ms
  return offsets
end

return cut
