-- How far one update of a cluster's table reads. It stops at offsets that no transaction straddles
-- (kafka/table/boundary.lua), so that each becomes visible all at once.
local core = require "sediment.core"

local cut = {}

local PATIENCE_MS, RETRY_MS = 1000, 20
local NO_BOUNDARY = "topic %s has an open transaction, and atomic_tables is set; try again"

-- After a failed search, the next ones are short, so that an open transaction delays a table once.
local has_failed = setmetatable({}, { __mode = "k" })

---@class sediment.table.cut
---@field [integer] integer where to stop in partition index - 1; absent to read to the end
---@field log_ends integer[]
---@field taken_ms number

local function is_closed(state) return state.closed or state.life.closed end

--- Whether the table must rather fail than show part of a transaction.
---@param state table
---@return boolean
function cut.is_required(state)
  return not state.is_local and state.log.is_atomic(state.store)
end

--- Returns false if the number of partitions has changed.
---@param state table
---@param count integer of partitions
---@param position_of fun(p: integer): integer|false|nil how far the table shows a partition
---@return sediment.table.cut|false|nil, string?, string?
function cut.take(state, count, position_of)
  local positions, taken_ms, is_required = {}, core.monotonic_ms(), cut.is_required(state)
  for p = 0, count - 1 do positions[p + 1] = position_of(p) or 0 end
  local patience_ms = has_failed[state] and not is_required and RETRY_MS or PATIENCE_MS
  local found, log_ends, code = state.log.boundary(state.topic, positions, patience_ms)
  local is_idle = found and table.concat(found, " ") == table.concat(positions, " ")
  if found and not (is_idle or is_closed(state)) then
    -- A transaction may also have written to a partition that was added meanwhile.
    local latest_count, message, its_code = state.topic:partitions()
    if not latest_count then return nil, message, its_code end
    if latest_count ~= count and not is_closed(state) then return false end
  end
  if is_closed(state) then return nil, "the table was closed during the update", "closed" end
  if found == nil then return nil, log_ends, code end
  if not found and is_required then return nil, NO_BOUNDARY:format(state.name), "busy" end
  if not is_idle then has_failed[state] = not found end
  local offsets = found or {}
  offsets.log_ends, offsets.taken_ms = found and log_ends or {}, taken_ms
  return offsets
end

--- Opens a reader that stops at the job's cut, if it has one. It sets `job.gap_in` to the partition
--- if an offset has no record, as after compaction.
---@param job table
---@param p integer
---@param from integer
---@param is_mark? boolean whether to return only the last record of each key
---@return table? reader, string?, string?
function cut.reader(job, p, from, is_mark)
  local state, to = job.state, job.cut and job.cut[p + 1] or nil
  local reader, message, code = state.log.reader(state.topic, p, from, is_mark or false, to)
  if to and is_mark then job.gap_in = p end
  if not (reader and to) or is_mark then return reader, message, code end
  return {
    next = function()
      local offset, key, value, timestamp, headers = reader:next()
      if (offset or to) > from then job.gap_in = p end
      from = (offset or to) + 1
      return offset, key, value, timestamp, headers
    end,
    position = function() return reader:position() end,
    close = function() return reader:close() end,
  }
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
