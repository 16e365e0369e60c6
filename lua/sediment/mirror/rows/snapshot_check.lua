-- Whether the recreated source of a row mirror has the connector's snapshot. Without one, the
-- changes between the last event of the old topic and the first of the new one are missing.
local errors = require "sediment.base.errors"
local record_size = require "sediment.topic.record_size"
local stops = require "sediment.mirror.progress.stops"

local snapshot_check = {}

-- A record that cannot be read is reported when it is mirrored.
local function change_of(session, record)
  local event, message, code = errors.catch(session.rows.decode, session.rows, record)
  if code == "invalid_record" or code == "unsupported" then return nil end
  if code then errors.fail(code, message) end
  return event and event.change
end

-- Returns whether a partition has an event of a snapshot, and whether it has any event.
local function search(session, p)
  local log, has_event = session.source.log, false
  local next_record, _, _, reader = log:records(p, log:earliest(p), log:latest(p))
  for offset, key, value, timestamp, headers in next_record do
    session.pace(record_size(key, value, headers))
    local record = {
      key = key, value = value, timestamp = timestamp, partition = p, offset = offset,
    }
    local change = change_of(session, record)
    if change and change.op == '"r"' then
      if reader then reader:close() end
      return true, true
    end
    has_event = has_event or change ~= nil
  end
  return false, has_event
end

--- Notes a stop if the source lacks the snapshot. Call it before events are mirrored.
---@param session sediment.mirror.session
function snapshot_check.run(session)
  local progress = session.progress
  if not progress.needs_snapshot then return end
  local has_events = false
  for p = 0, session.source.count - 1 do
    local has_snapshot, has_event = search(session, p)
    if has_snapshot then
      progress.needs_snapshot = nil
      return
    end
    has_events = has_events or has_event
  end
  -- The connector may be about to take it. Only a caller that waits would take that for success.
  if not has_events and not session.is_awaited then return end
  progress.needs_snapshot, session.is_changed = nil, true
  stops.note(session, "snapshot", ("%.0f"):format(progress.records))
end

return snapshot_check
