-- Notices when an old event of a moved key may restore a deleted row, because the source or the
-- target has purged the tombstone that would have overruled it.
local Reader = require "sediment.changelog.reader"
local facts = require "sediment.mirror.rows.table_info"
local keys = require "sediment.changelog.keys"

local revivals = {}

local REVIVED = "keys have changed their type or partition, and tombstones may have been purged, "
  .. "so deleted rows may have returned. To find them, let the connector take a new snapshot"

local function digits(ms) return ("%.0f"):format(ms) end

-- Returns the time before which the target's tombstones may be purged.
local function advance(session)
  local state, target = session.progress, session.target
  local known, horizon = facts.of(state), target:now() - target.config["delete.retention.ms"]
  if known.written_ms and tonumber(known.written_ms) <= horizon then
    facts.set(state, "purged_ms", known.deleted_ms)
    facts.set(state, "written_ms", nil)
  end
  return horizon
end

local function note_deletion(session, ms)
  local state, known = session.progress, facts.of(session.progress)
  advance(session)
  facts.set(state, "deleted_ms", digits(math.max(ms, tonumber(known.deleted_ms or 0) or 0)))
  facts.set(state, "written_ms", known.written_ms or digits(session.target:now()))
end

-- The source's compaction keeps an event under each spelling of a key, and in each partition.
local function note_spelling(session, event)
  local state, known, record = session.progress, facts.of(session.progress), event.record
  local shape = keys.shape(record.key, event.parts) .. (state.moves and "+" or "")
  if shape ~= known.shape then
    facts.set(state, "respelled", known.shape and "1")
    facts.set(state, "shape", shape)
  end
  local follows_gap = record.offset < (state.partitions[record.partition].gap_end or 0)
  if known.respelled and follows_gap then facts.set(state, "revived", "1") end
end

--- Call for each event that has a key.
---@param session sediment.mirror.session
---@param event sediment.mirror.event
function revivals.note(session, event)
  if session.source.is_compacted then note_spelling(session, event) end
  if not event.change.row and session.source.count > 1 then note_deletion(session, event.ms) end
  if Reader.ends_snapshot(event.change) then -- The audit finds the rows that it lacks.
    facts.set(session.progress, "respelled", nil)
    facts.set(session.progress, "revived", nil)
  end
end

--- Call for a row whose key may have moved, and has no newer record in the target.
---@param session sediment.mirror.session
---@param ms number the time of its change
function revivals.check(session, ms)
  if ms < advance(session) and ms < tonumber(facts.of(session.progress).purged_ms or 0) then
    facts.set(session.progress, "revived", "1")
  end
end

---@param session sediment.mirror.session
function revivals.report(session)
  session.warn("revived", facts.of(session.progress).revived and REVIVED)
end

return revivals
