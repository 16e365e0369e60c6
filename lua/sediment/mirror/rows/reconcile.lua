-- Finds the deletions that a row mirror has missed, by comparing converted keys. It needs memory
-- for them.
local Progress = require "sediment.mirror.progress"
local Reader = require "sediment.changelog.reader"
local errors = require "sediment.base.errors"
local policy_header = require "sediment.metadata.policy_header"
local position = require "sediment.changelog.position"
local record_size = require "sediment.topic.record_size"
local records_reconcile = require "sediment.mirror.records.reconcile"
local resume = require "sediment.mirror.progress.resume"
local script_deletions = require "sediment.mirror.progress.script_deletions"
local stops = require "sediment.mirror.progress.stops"

local reconcile = {}

local UNDECIDED, MAX_ROUNDS = {}, 8
local UNCHECKED = "the mirror may have missed deletions, and cannot find them because the source "
  .. "no longer has every row. To repair that, delete its topic and take a new snapshot"

--- What the source's events come to.
---@class sediment.mirror.source_rows
--- By key, UNDECIDED or its event: `p`, `offset`, `timestamp`, `position` and `is_deleted`.
---@field latest table<string, table>
---@field has_snapshot_event? boolean
---@field has_snapshot? boolean one has ended

local function has_every_row(session)
  for p = 0, session.source.count - 1 do
    if session.source.log:earliest(p) > 0 then return false end
  end
  return not session.progress.lacks
end

-- Offsets order the events of one partition.
local function is_later(event, known)
  if not known or known.p == event.record.partition then return true end
  return position.compare(event.position, known.position) >= 0
end

-- A row is only under the spelling of its latest event.
local function note_spellings(found, event)
  for _, key in ipairs(event.other_keys) do
    local known = found.latest[key]
    if known and known ~= UNDECIDED then
      local older = is_later(event, known) and known or found.latest[event.key]
      older.is_deleted = true
    end
  end
end

local function note_event(found, event, is_mirrored)
  local key, change = event.key, event.change
  if not is_mirrored or found.latest[key] == UNDECIDED then
    found.latest[key] = UNDECIDED
  elseif is_later(event, found.latest[key]) then
    found.latest[key] = {
      p = event.record.partition, position = event.position, is_deleted = change.action == "delete",
      offset = event.record.offset, timestamp = event.record.timestamp,
    }
    note_spellings(found, event)
  end
  -- Compaction may have removed a snapshot's last event, but changes follow only after that.
  if change.op == '"r"' then
    found.has_snapshot_event = true
  elseif found.has_snapshot_event then
    found.has_snapshot = true
  end
  if Reader.ends_snapshot(change) then found.has_snapshot = true end
end

-- A value that cannot be read leaves its row as it is.
local function note_record(rows, found, record, is_mirrored)
  local event, message, code = errors.catch(rows.decode, rows, record)
  if code == "invalid_record" or code == "unsupported" then
    local key = rows:key_of(record)
    if key then found.latest[key] = UNDECIDED end
  elseif code then
    errors.fail(code, message)
  elseif event and event.key then
    note_event(found, event, is_mirrored)
  end
end

-- It reads on while the log grows, because compaction removes a record in favor of a newer one.
local function read_partition(session, p, found)
  local log, mirrored_end = session.source.log, session.progress.partitions[p].offset
  local from = log:earliest(p)
  for _ = 1, MAX_ROUNDS do
    local to = log:latest(p, mirrored_end)
    if to <= from then return end
    for offset, key, value, timestamp, headers in log:records(p, from, to) do
      session.pace(record_size(key, value, headers))
      local record = {
        key = key, value = value, timestamp = timestamp, partition = p, offset = offset,
      }
      note_record(session.rows, found, record, offset < mirrored_end)
    end
    from = to
  end
end

-- Returns the position of each row in the target, or UNDECIDED for another source's key. The second
-- result has, for each key that ends in a tombstone, whether a script has asked for that.
local function read_target(session)
  local positions, by_script, log, tag = {}, {}, session.target.log, nil
  for p = 0, log:count() - 1 do tag = tag or select(2, log:script_deletions(p)) end
  session.rows.writer:scan(function(key, row, at, is_ours, _, headers)
    if not is_ours then
      positions[key] = UNDECIDED
    elseif row then
      positions[key], by_script[key] = at or "", nil
    else
      positions[key], by_script[key] = nil, policy_header.marks(tag, nil, headers)
    end
  end)
  return positions, by_script
end

local function find_stale_keys(in_source, in_target)
  local stale = {}
  for key, at in pairs(in_target) do
    local is_gone = not in_source[key] or in_source[key].is_deleted
    if is_gone and at ~= UNDECIDED then table.insert(stale, key) end
  end
  return stale
end

local function is_live(row, truncated)
  if row == UNDECIDED or row.is_deleted then return false end
  return not truncated or position.compare(row.position, truncated) >= 0
end

-- Returns a test of whether the target's script has deleted a row that the target lacks.
local function script_deletion_test(session, by_script)
  local is_unsent = script_deletions.unsent_test(session)
  if not is_unsent then return function() return false end end
  local traceless_until = -math.huge
  for p = 0, session.target.log:count() - 1 do
    traceless_until = math.max(traceless_until, script_deletions.traceless_until(session.target, p))
  end
  return function(key, row)
    if is_unsent(row.p, row.offset, row.timestamp) then return false end
    if by_script[key] == nil then return row.timestamp <= traceless_until end
    return by_script[key]
  end
end

local function lacks_row(session, in_source, in_target, by_script)
  local is_deleted_by_script = script_deletion_test(session, by_script)
  for key, row in pairs(in_source) do
    local at = in_target[key]
    if is_live(row, session.progress.truncated) and at ~= UNDECIDED and at ~= row.position then
      if at or not is_deleted_by_script(key, row) then return true end
    end
  end
  return false
end

local function delete_rows(session, stale)
  local now = session.target:now()
  session.rows:delete(stale, position.new(nil, -1, 0, now), now)
  session.notify(("deleted %d rows that the source no longer has"):format(#stale), "info")
end

--- Carries out the comparison that the progress asks for. Returns whether that is done.
---@param session sediment.mirror.session
---@return boolean
function reconcile.run(session)
  if not records_reconcile.is_refilled(session) then return false end
  local progress, is_complete = session.progress, has_every_row(session)
  local found = { latest = {} } ---@type sediment.mirror.source_rows
  for p = 0, session.source.count - 1 do read_partition(session, p, found) end
  -- A recreated topic has the rows of the database only after a snapshot.
  if is_complete and progress.recreated_ms and not found.has_snapshot then
    progress.lacks, is_complete = "snapshot", false
  end

  local in_target, by_script = read_target(session)
  local compares_values = progress.reconcile == "values" and progress.rejected == 0
  if compares_values and lacks_row(session, found.latest, in_target, by_script) then
    session.progress = resume.again(session, progress)
    stops.check(session)
    session.notify "the rows differ from the source; mirroring the source from its start"
    session:commit()
    return false
  end

  local stale = find_stale_keys(found.latest, in_target)
  if stale[1] and is_complete then
    delete_rows(session, stale)
  elseif stale[1] and not progress.lacks then
    session.warn("unchecked", UNCHECKED)
  end
  for p, part in pairs(progress.partitions) do
    records_reconcile.accept_floor(part, session.source:purge_floor(p))
  end
  Progress.end_comparison(progress)
  session:commit()
  return true
end

return reconcile
