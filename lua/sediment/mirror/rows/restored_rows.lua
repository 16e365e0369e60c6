-- Notices when an old event of a moved key may restore a deleted row, because the source or the
-- target has purged the tombstone that would have overruled it.
local Reader = require "sediment.changelog.reader"
local keys = require "sediment.changelog.keys"
local table_info = require "sediment.mirror.rows.table_info"

local restored_rows = {}

local RESTORED = "keys have changed their type or partition, and tombstones may have been purged, "
  .. "so deleted rows may have returned. To find them, let the connector take a new snapshot"

-- Returns the time before which the target's tombstones may be purged.
local function advance_purged(session)
  local progress, horizon_ms = session.progress, session.target:tombstone_horizon()
  local info = table_info.of(progress)
  if info.written_ms and tonumber(info.written_ms) <= horizon_ms then
    table_info.set(progress, "purged_ms", info.deleted_ms)
    table_info.set(progress, "written_ms", nil)
  end
  return horizon_ms
end

local function note_deletion(session, ms)
  local progress = session.progress
  advance_purged(session)
  table_info.raise_time(progress, "deleted_ms", ms)
  if table_info.of(progress).written_ms then return end
  table_info.raise_time(progress, "written_ms", session.target:now())
end

-- The source's compaction keeps an event under each encoding of a key, and in each partition.
local function note_key_shape(session, event)
  local progress, record = session.progress, event.record
  local info = table_info.of(progress)
  local shape = keys.shape(record.key, event.parts) .. (progress.moves and "+" or "")
  if shape ~= info.shape then
    table_info.set(progress, "reshaped", info.shape and "1")
    table_info.set(progress, "shape", shape)
  end
  local follows_gap = record.offset < (progress.partitions[record.partition].gap_end or 0)
  if info.reshaped and follows_gap then table_info.set(progress, "restored", "1") end
end

--- Call for each event that has a key.
---@param session sediment.mirror.session
---@param event sediment.mirror.event
function restored_rows.note(session, event)
  if session.source.is_compacted then note_key_shape(session, event) end
  if not event.change.row and session.source.count > 1 then note_deletion(session, event.ms) end
  if Reader.ends_snapshot(event.change) then -- stale_rows.lua finds the rows that it lacks.
    table_info.set(session.progress, "reshaped", nil)
    table_info.set(session.progress, "restored", nil)
  end
end

--- Call for a row whose key may have moved, and has no newer record in the target.
---@param session sediment.mirror.session
---@param ms number the time of its change
function restored_rows.check(session, ms)
  if ms >= advance_purged(session) then return end
  local purged_ms = table_info.of(session.progress).purged_ms
  if ms < tonumber(purged_ms or 0) then table_info.set(session.progress, "restored", "1") end
end

---@param session sediment.mirror.session
function restored_rows.report(session)
  session.warn("revived", table_info.of(session.progress).restored and RESTORED)
end

return restored_rows
