-- How far one update of a cluster's table reads. It stops at offsets that no transaction straddles
-- (kafka/table/boundary.lua), so that each becomes visible all at once.
local core = require "sediment.core"

local cut = {}

local PATIENCE_MS, RETRY_MS = 1000, 20
local NO_BOUNDARY = "cannot update the table %s atomically: its topic has an open transaction"

-- After a failed search, the next ones are short, so that an open transaction delays a table once.
local has_failed = setmetatable({}, { __mode = "k" })

---@class sediment.table.cut
---@field [integer] integer where to stop in partition index - 1; absent to read to the end
---@field log_ends integer[]
---@field taken_ms number

--- Whether the table must rather fail than show part of a transaction.
---@param state table
---@return boolean
function cut.is_required(state)
  return not state.is_local and state.log.is_atomic(state.store)
end

---@param state table
---@param count integer of partitions
---@param position_of fun(p: integer): integer|false|nil how far the table shows a partition
---@return sediment.table.cut?, string?, string?
function cut.take(state, count, position_of)
  local positions, taken_ms, is_required = {}, core.monotonic_ms(), cut.is_required(state)
  for p = 0, count - 1 do positions[p + 1] = position_of(p) or 0 end
  local patience_ms = has_failed[state] and not is_required and RETRY_MS or PATIENCE_MS
  local found, log_ends, code = state.log.boundary(state.topic, positions, patience_ms)
  if state.closed or state.life.closed then
    return nil, "the table was closed during the update", "closed"
  end
  if found == nil then return nil, log_ends, code end
  if not found and is_required then return nil, NO_BOUNDARY:format(state.name), "busy" end
  local is_idle = found and table.concat(found, " ") == table.concat(positions, " ")
  if not is_idle then has_failed[state] = not found end
  local offsets = found or {}
  offsets.log_ends, offsets.taken_ms = found and log_ends or {}, taken_ms
  return offsets
end

--- Whether the update must read on to a later cut before it shows anything. Retention or compaction
--- may have removed a record whose successor lies past this one. That is done once per update.
---@param job table
---@return boolean
function cut.must_renew(job)
  if job.has_renewed or not job.may_lack_successors then return false end
  job.has_renewed = true
  return true
end

return cut
