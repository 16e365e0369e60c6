-- Finds the deletions that a row mirror has missed, by comparing converted keys. It needs memory
-- for them.
local Reader = require "sediment.changelog.reader"
local convergence = require "sediment.mirror.records.reconcile"
local errors = require "sediment.base.errors"
local position = require "sediment.changelog.position"
local record_size = require "sediment.topic.record_size"
local resume = require "sediment.mirror.progress.resume"

local comparison = {}

local must = errors.must

local UNDECIDED, ROUNDS = {}, 8
local UNCHECKED = "the mirror may have missed deletions, and cannot find them because the source "
  .. "no longer has every row. To repair that, delete its topic and take a new snapshot"

local function has_every_row(session)
  for p = 0, session.source.count - 1 do
    if session.source.log:earliest(p) > 0 then return false end
  end
  return not session.progress.lacks
end

-- What the events of one key come to: the position of its row, and whether that is deleted.
local function note(latest, event, is_mirrored)
  local known = latest[event.key]
  if not is_mirrored or known == UNDECIDED then
    latest[event.key] = UNDECIDED
  elseif not known or known.p == event.record.partition
    or position.compare(event.position, known.position) >= 0 then
    latest[event.key] = {
      p = event.record.partition, position = event.position,
      is_deleted = event.change.action == "delete",
    }
  end
end

-- Also returns whether a snapshot has ended. A value that cannot be read leaves its row as it is.
local function read_source(session)
  local rows, log, latest, has_snapshot = session.rows, session.source.log, {}, false
  local has_read, has_changed
  local function visit(record, is_mirrored)
    local event, message, code = errors.catch(rows.decode, rows, record)
    if code == "invalid_record" or code == "unsupported" then
      local key = rows:key_of(record)
      if key then latest[key] = UNDECIDED end
    elseif code then
      errors.fail(code, message)
    elseif event and event.key then
      note(latest, event, is_mirrored)
      -- Compaction may have removed its last event, but changes follow only after that.
      local op = event.change.op
      has_read, has_changed = has_read or op == '"r"', has_changed or has_read and op ~= '"r"'
      has_snapshot = has_snapshot or has_changed or Reader.ends_snapshot(event.change)
    end
  end
  for p = 0, session.source.count - 1 do
    local from, mirrored = log:earliest(p), session.progress.partitions[p].offset
    -- It reads on while the log grows, because compaction removes a record in favor of a newer one.
    for _ = 1, ROUNDS do
      local to = log:latest(p, mirrored)
      if to <= from then break end
      for offset, key, value, timestamp, headers in log:records(p, from, to) do
        session.pace(record_size(key, value, headers))
        local record = { key = key, value = value, timestamp = timestamp }
        record.partition, record.offset = p, offset
        visit(record, offset < mirrored)
      end
      from = to
    end
  end
  return latest, has_snapshot
end

-- Returns the keys to delete, and whether the target lacks a row of the source.
local function compare(session, latest)
  local rows, stale, truncated = {}, {}, session.progress.truncated
  session.rows.writer:scan(function(key, row, at, is_ours)
    rows[key] = not is_ours and UNDECIDED or row and (at or "") or nil
  end)
  for key, at in pairs(rows) do
    local wanted = latest[key]
    if at ~= UNDECIDED and (not wanted or wanted.is_deleted) then stale[#stale + 1] = key end
  end
  for key, wanted in pairs(latest) do
    local is_live = wanted.position and not wanted.is_deleted
      and not (truncated and position.compare(wanted.position, truncated) < 0)
    local at = rows[key]
    if is_live and at ~= UNDECIDED and at ~= wanted.position then return stale, true end
  end
  return stale, false
end

--- Call at the end of a pass whose progress asks for a comparison. Returns whether that is done.
---@param session sediment.mirror.session
---@param save fun(session: sediment.mirror.session): any commits the chunk and the progress
---@return boolean
function comparison.run(session, save)
  if not convergence.is_refilled(session) then return false end
  local state, is_complete = session.progress, has_every_row(session)
  local latest, has_snapshot = read_source(session)
  -- A recreated topic has the rows of the database only after a snapshot.
  if is_complete and state.recreated_ms and not has_snapshot then
    state.lacks, is_complete = "snapshot", false
  end
  local stale, differs = compare(session, latest)
  if differs and state.reconcile == "values" and state.rejected == 0 then
    session.notify "the rows differ from the source; mirroring the source from its start"
    session.progress = resume.again(session, state)
    return must(save(session)) and false
  end
  if is_complete then
    local now = session.target:now()
    session.rows:delete(stale, position.new(nil, -1, 0, now), now, save)
    if stale[1] then
      session.notify(("deleted %d rows that the source no longer has"):format(#stale))
    end
  elseif stale[1] and not state.lacks then
    session.warn("unchecked", UNCHECKED)
  end
  for p, place in pairs(state.partitions) do
    place.floor = math.min(session.source:purge_floor(p), place.offset - 1)
  end
  state.reconcile, state.recreated_ms, state.doubt_ms = nil, nil, nil
  return must(save(session))
end

return comparison
