-- Warns of rows that the database may have changed without an event: those from before a schema
-- change, and those that a new snapshot lacks. It deletes none, because a snapshot with a filter
-- looks like a complete one.
local Reader = require "sediment.changelog.reader"
local check = require "sediment.base.check"
local columns = require "sediment.changelog.columns"
local core = require "sediment.core"
local facts = require "sediment.mirror.rows.table_info"
local keys = require "sediment.changelog.keys"
local position = require "sediment.changelog.position"

local PAUSE_MS, LONGEST_PAUSE_MS = 10000, 86400000
local KNOWN_KEYS = 100000
local REREAD = "a snapshot has read rows again, but it is incremental or flattened and does not "
  .. "mark its end, so rows that were deleted while the connector was down may remain. To find "
  .. "them, take an initial or blocking snapshot; for flattened rows, take it into a new topic and "
  .. "mirror that to a new target"
local WARNINGS = {
  altered = "the table's columns have changed, and some rows still have the old ones (%d, such as "
    .. "the key %s). To update them, let the connector take a new snapshot",
  unlisted = "a new snapshot lacks some older rows (%d, such as the key %s). Unless it had a "
    .. "filter, the database has deleted them: delete the source's topic and take another snapshot",
}

---@class sediment.mirror.row_audit
---@field session sediment.mirror.session
---@field writer sediment.mirror.row_writer
---@field due_ms number of the next scan
---@field pause_ms number after that; it doubles, since a scan reads the whole target
---@field begun table<integer, table> the progress in which each partition has had a row
---@field keys? table<string, integer> some of the target's, with the offset that has added each
---@field key_count integer
local Audit = {}
Audit.__index = Audit

---@param session sediment.mirror.session
---@param writer sediment.mirror.row_writer
---@return sediment.mirror.row_audit
function Audit.new(session, writer)
  return setmetatable({
    session = session, writer = writer, due_ms = 0, pause_ms = PAUSE_MS, begun = {},
    key_count = 0,
  }, Audit)
end

local function suspect(self, name)
  facts.set(self.session.progress, name, "1")
  self.due_ms, self.pause_ms = 0, PAUSE_MS
end

-- A table's first snapshot has nothing before it, and needs no scan.
local function note_snapshot(self, event, known)
  local state, at, p = self.session.progress, event.position, event.record.partition
  local is_oldest = self.begun[p] ~= state and position.compare(at, known.oldest or at) <= 0
  local is_end = Reader.ends_snapshot(event.change)
    and not position.predates(at, known.snapshot or at)
  self.begun[p] = state
  if is_oldest then facts.set(state, "oldest", at) end
  if is_end then facts.set(state, "snapshot", at) end
  local snapshot = (is_oldest or is_end) and known.snapshot
  if snapshot and position.predates(known.oldest, snapshot) then suspect(self, "unlisted") end
end

local function remember(self, key, offset)
  local is_known = self.keys[key] ~= nil
  if is_known == (offset ~= nil) or offset and self.key_count == KNOWN_KEYS then return end
  self.keys[key], self.key_count = offset, self.key_count + (offset and 1 or -1)
end

-- A snapshot reads every row, so a sample of the keys is enough, and keeps the memory bounded.
local function is_in_target(self, event)
  if not self.keys then
    self.keys, self.key_count = {}, 0
    self.writer:scan(function(key, row, _, is_ours)
      remember(self, key, row and is_ours and -1 or nil)
    end)
    for key, version in pairs(self.writer.pending) do
      remember(self, key, version.row and -1 or nil)
    end
  end
  -- The events of a rejected chunk are read twice.
  return (self.keys[event.key] or event.record.offset) ~= event.record.offset
end

-- Partitions are read in any order, so the times decide which snapshot was the last.
local function is_after_snapshot(known, ms)
  local ended_ms = known.snapshot and position.record_ms(known.snapshot) or -math.huge
  return ms ~= nil and tonumber(ms) > ended_ms
end

local function has_reread(known) return is_after_snapshot(known, known.reread_ms) end

local function note_reread(self, event, known)
  if event.change.is_open_snapshot and (has_reread(known) or is_in_target(self, event)) then
    local ms = math.max(event.record.timestamp, tonumber(known.reread_ms or 0) or 0)
    facts.set(self.session.progress, "reread_ms", ("%.0f"):format(ms))
  end
  if self.keys then remember(self, event.key, event.record.offset) end
end

-- Events do not show the converter's setting, so a lasting warning might never end.
local function note_defaults(session, change, layout)
  local name = columns.defaulted(change)
  if name == nil then return end
  facts.set(session.progress, "defaults", name and layout or "kept")
  if name then session.notify("warning: " .. columns.DEFAULTED:format(name)) end
end

--- Call for each row that is written. Returns its layout, unless that is the first row's.
---@param event sediment.mirror.event
---@return string?
function Audit:note(event)
  local state, change = self.session.progress, event.change
  local known, layout = facts.of(state), columns.layout(change.row, change.plan)
  if layout ~= known.layout then
    if known.first and not known.altered then suspect(self, "altered") end
    facts.set(state, "first", known.first or layout)
    facts.set(state, "layout", layout)
  end
  note_snapshot(self, event, known)
  note_reread(self, event, known)
  if known.defaults ~= "kept" and known.defaults ~= layout then
    note_defaults(self.session, change, layout)
  end
  return layout ~= known.first and layout or nil
end

--- Call for a row that has moved to a key that is in use.
---@param event sediment.mirror.event
function Audit:note_collision(event)
  local state = self.session.progress
  local ms = math.max(event.record.timestamp, tonumber(facts.of(state).collided_ms or 0) or 0)
  facts.set(state, "collided_ms", ("%.0f"):format(ms))
end

-- Returns the keys for each warning, as sets.
local function scan(self, known)
  local layouts, older, newest, current = {}, {}, nil, nil
  self.writer:scan(function(key, row, at, is_ours, layout)
    at = row and is_ours and at or nil
    older[key] = at and known.unlisted and position.predates(at, known.snapshot) or nil
    layouts[key] = at and known.altered and (layout or known.first)
    if at and known.altered and position.compare(at, newest or at) >= 0 then
      newest, current = at, layouts[key]
    end
  end)
  for key, layout in pairs(layouts) do layouts[key] = layout ~= current or nil end
  return { altered = layouts, unlisted = older }
end

--- Call at the end of a pass. Returns whether the progress must be saved.
---@return boolean
function Audit:report()
  local session, known = self.session, facts.of(self.session.progress)
  session.warn("reread", has_reread(known) and REREAD or nil)
  session.warn("collided", is_after_snapshot(known, known.collided_ms) and keys.COLLIDED or nil)
  local is_suspect = (known.altered or known.unlisted) and known.name ~= "*"
  local is_busy = session.is_held or session.progress.reconcile
  if is_suspect and (is_busy or core.monotonic_ms() < self.due_ms) then return false end
  local found, is_resolved = is_suspect and scan(self, known), false
  for name, warning in pairs(WARNINGS) do
    local count, least = 0, nil
    for key in pairs(found and found[name] or {}) do
      count, least = count + 1, least and least < key and least or key
    end
    session.warn(name, least and warning:format(count, check.shown(least)))
    if known[name] and not least then
      facts.set(session.progress, name, nil)
      is_resolved = true
    end
  end
  self.due_ms = core.monotonic_ms() + self.pause_ms
  self.pause_ms = math.min(2 * self.pause_ms, LONGEST_PAUSE_MS)
  return is_resolved
end

return Audit
