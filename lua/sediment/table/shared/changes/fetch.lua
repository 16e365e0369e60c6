-- Reads one batch of the records that a change feed has yet to report (cursor.lua).
local core = require "sediment.core"

local BATCH_BYTES, RECORD_BYTES = 256 * 1024, 128

local function read(tbl, p, from, to, prefix)
  local reader = tbl.log.reader(tbl.topic, p, from, false)
  if not reader then return nil end
  local batch, bytes = { position = from, count = 0 }, 0 ---@type table?, integer
  while batch and batch.position < to and bytes < BATCH_BYTES do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset and key then
      batch = nil
    elseif not offset or offset >= to then
      batch.position = to
    else
      batch.position, bytes = offset + 1, bytes + RECORD_BYTES + #(key or "") + #(value or "")
      batch.count = batch.count + 1
      if key and key:sub(1, #prefix) == prefix then
        local n = #batch
        batch[n + 1], batch[n + 2], batch[n + 3] = key, value or false, offset
        batch[n + 4], batch[n + 5] = timestamp, headers and core.deadline(headers) or false
      end
    end
  end
  reader:close()
  return batch
end

--- Returns the key, value, offset, timestamp and deadline of each record, with false for nil, and
--- the `position` reached. It returns nil if the log cannot be read, or may have lost a change that
--- `base` had not seen.
---@param tbl table
---@param base sediment.table.moment
---@param p integer
---@param from integer
---@param to integer
---@param prefix string
---@return table?
return function(tbl, base, p, from, to, prefix)
  local position, checked = base:partition(p)
  if from == position and checked < position and tbl.log.reports_compaction then
    checked = math.min(checked, from) -- The table itself may have read past a purged tombstone.
  elseif from >= to then
    return { position = to }
  else
    checked = from
  end
  local read_at = base:read_at(tbl, p)
  local batch = read(tbl, p, from, to, prefix)
  if not batch or tbl.closed or tbl.life.closed then return nil end
  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p, read_at)
  if not start or start > from or floor >= checked then return nil end
  -- Compaction may have removed a record in favor of one past `to`.
  local has_gaps = batch.count < batch.position - from
  return not (has_gaps and (cleaned_end or log_end) > to) and batch or nil
end
