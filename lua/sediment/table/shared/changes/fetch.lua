-- Reads one batch of the records that a change feed has yet to report (cursor.lua).
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local position = require "sediment.topic.position"

local BATCH_BYTES, RECORD_BYTES = 256 * 1024, 128

local function read_batch(reader, from, to, prefix)
  local batch, bytes = { position = from, count = 0 }, 0
  while batch.position < to and bytes < BATCH_BYTES do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset and key then return nil end
    if not offset or offset >= to then
      batch.position = to
      break
    end
    batch.position, batch.count = offset + 1, batch.count + 1
    bytes = bytes + RECORD_BYTES + #(key or "") + #(value or "")
    if key and key:sub(1, #prefix) == prefix then
      local n = #batch
      batch[n + 1], batch[n + 2], batch[n + 3] = key, value or false, offset
      batch[n + 4], batch[n + 5] = timestamp, headers and core.deadline(headers) or false
    end
  end
  return batch
end

--- Returns the key, value, offset, timestamp and deadline of each record, with false for nil, and
--- the `position` reached. It returns nil if the log cannot be read, or may have lost a change that
--- `base` had not seen.
---@param tbl table
---@param base sediment.table.view
---@param p integer
---@param from integer
---@param to integer
---@param prefix string
---@return table?
return function(tbl, base, p, from, to, prefix)
  local base_offset, checked = base:partition(p)
  -- The table itself may have read past a purged tombstone.
  local is_base_unchecked = from == base_offset and checked < from and tbl.log.reports_compaction
  if from >= to and not is_base_unchecked then return { position = to } end
  local first_unchecked = is_base_unchecked and checked or from

  local read_at = base:read_at(tbl, p)
  local reader = tbl.log.reader(tbl.topic, p, from, false)
  local batch = reader and failures.with_reader(reader, read_batch, from, to, prefix)
  if not batch or backend.is_closed(tbl) then return nil end

  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p, read_at)
  if not start or start > from then return nil end
  if position.is_purged(first_unchecked, start, log_end, floor) then return nil end
  -- Compaction may have removed a record in favor of one past `to`.
  local has_gaps = batch.count < batch.position - from
  if has_gaps and (cleaned_end or log_end) > to then return nil end
  return batch
end
