-- Warns of rows that the database may have changed without an event: those from before a schema
-- change, and those that a new snapshot lacks. It deletes none, because a snapshot with a filter
-- looks like a complete one.
local Reader = require "sediment.changelog.reader"
local check = require "sediment.base.check"
local columns = require "sediment.changelog.columns"
local core = require "sediment.core"
local keys = require "sediment.changelog.keys"
local position = require "sediment.changelog.position"
local table_info = require "sediment.mirror.rows.table_info"

local PAUSE_MS, LONGEST_PAUSE_MS = 10000, 86400000
local MAX_KEYS = 100000
local BEFORE_SESSION = -1 -- as the offset that has added a key
local INHERITED = "?" -- follows the layout of a row that took a large value from another layout
local REREAD = "a snapshot has read rows again, but it is incremental or flattened and does not "
  .. "mark its end, so rows that were deleted while the connector was down may remain. To find "
  .. "them, take an initial or blocking snapshot; for flattened rows, take it into a new topic and "
  .. "mirror that to a new target"
-- By the field of table_info.lua that asks for a scan.
local WARNINGS = {
  altered = "the table's columns have changed, and some rows still have the old ones (%d, such as "
    .. "the key %s) or a large value from those. To update them, let the connector take a new "
    .. "snapshot",
  unlisted = "a new snapshot lacks some older rows (%d, such as the key %s). Unless it had a "
    .. "filter, the database has deleted them: delete the source's topic and take another snapshot",
}

---@class sediment.mirror.stale_rows
---@field session sediment.mirror.session
---@field writer sediment.mirror.row_writer
---@field due_ms number of the next scan
---@field pause_ms number after that; it doubles, since a scan reads the whole target
---@field begun_in table<integer, table> the progress in which each partition has had a row
---@field keys? table<string, integer> some of the target's, with the offset that has added each
---@field key_count integer
local StaleRows = {}
StaleRows.__index = StaleRows

---@param session sediment.mirror.session
---@param writer sediment.mirror.row_writer
---@return sediment.mirror.stale_rows
function StaleRows.new(session, writer)
  return setmetatable({
    session = session, writer = writer, due_ms = 0, pause_ms = PAUSE_MS, begun_in = {},
    key_count = 0,
  }, StaleRows)
end

-- ---- what the events show ----

local function request_scan(self, name)
  table_info.set(self.session.progress, name, "1")
  self.due_ms, self.pause_ms = 0, PAUSE_MS
end

local function note_layout(self, layout, info)
  if layout == info.layout then return end
  if info.first and not info.altered then request_scan(self, "altered") end
  table_info.set(self.session.progress, "first", info.first or layout)
  table_info.set(self.session.progress, "layout", layout)
end

-- A table's first snapshot has nothing before it, and needs no scan.
local function note_snapshot(self, event, info)
  local progress, at, p = self.session.progress, event.position, event.record.partition
  local is_first_of_partition = self.begun_in[p] ~= progress
  local is_oldest = is_first_of_partition and position.compare(at, info.oldest or at) <= 0
  local ends_newest_snapshot = Reader.ends_snapshot(event.change)
    and not position.predates(at, info.snapshot or at)
  self.begun_in[p] = progress
  if not (is_oldest or ends_newest_snapshot) then return end

  if is_oldest then table_info.set(progress, "oldest", at) end
  if ends_newest_snapshot then table_info.set(progress, "snapshot", at) end
  if info.snapshot and position.predates(info.oldest, info.snapshot) then
    request_scan(self, "unlisted")
  end
end

local function add_key(self, key, offset)
  if self.keys[key] or self.key_count == MAX_KEYS then return end
  self.keys[key], self.key_count = offset, self.key_count + 1
end

local function load_key(self, key, has_row)
  if has_row then return add_key(self, key, BEFORE_SESSION) end
  if not self.keys[key] then return end
  self.keys[key], self.key_count = nil, self.key_count - 1
end

-- A snapshot reads every row, so some of the keys are enough, and that keeps the memory bounded.
local function is_in_target(self, event)
  if not self.keys then
    self.keys, self.key_count = {}, 0
    self.writer:scan(function(key, row, _, is_ours) load_key(self, key, row and is_ours) end)
    for key, version in pairs(self.writer.pending) do load_key(self, key, version.row) end
  end
  -- The events of a rejected chunk are read twice.
  local added_at = self.keys[event.key]
  return added_at ~= nil and added_at ~= event.record.offset
end

-- Partitions are read in any order, so the times decide which snapshot was the last.
local function is_after_snapshot(info, ms)
  if not ms then return false end
  local ended_ms = info.snapshot and position.record_ms(info.snapshot)
  return not ended_ms or tonumber(ms) > ended_ms
end

local function has_reread(info) return is_after_snapshot(info, info.reread_ms) end

local function note_reread(self, event, info)
  if event.change.is_open_snapshot and (has_reread(info) or is_in_target(self, event)) then
    table_info.raise_time(self.session.progress, "reread_ms", event.record.timestamp)
  end
  if self.keys then add_key(self, event.key, event.record.offset) end
end

-- Events do not show the converter's setting, so a lasting warning might never end.
local function note_defaults(session, change, layout, info)
  if info.defaults == "kept" or info.defaults == layout then return end
  local column = columns.defaulted(change)
  if column == nil then return end
  table_info.set(session.progress, "defaults", column and layout or "kept")
  if column then session.notify(columns.DEFAULTED:format(column), "warning") end
end

--- Call for each row that is written. Returns its layout, unless that is the first row's.
---@param event sediment.mirror.event
---@return string?
function StaleRows:note(event)
  local change, info = event.change, table_info.of(self.session.progress)
  local layout = columns.layout(change.row, change.plan)
  note_layout(self, layout, info)
  note_snapshot(self, event, info)
  note_reread(self, event, info)
  note_defaults(self.session, change, layout, info)
  -- A migration may have replaced the column. The suffix also passes to the row's next versions.
  if event.filled_from and (event.filled_from.layout or info.first) ~= layout then
    if not info.altered then request_scan(self, "altered") end
    return layout .. INHERITED
  end
  if layout == info.first then return nil end
  return layout
end

--- Call for a row that has moved to a key that is in use.
---@param event sediment.mirror.event
function StaleRows:note_collision(event)
  table_info.raise_time(self.session.progress, "collided_ms", event.record.timestamp)
end

-- ---- what the target shows ----

-- Returns the keys for each warning, as sets.
local function scan(self, info)
  local layouts, unlisted, newest, current_layout = {}, {}, nil, nil
  self.writer:scan(function(key, row, at, is_ours, layout)
    layouts[key], unlisted[key] = nil, nil
    if not (row and is_ours and at) then return end
    if info.unlisted and position.predates(at, info.snapshot) then unlisted[key] = true end
    if not info.altered then return end
    layouts[key] = layout or info.first
    if position.compare(at, newest or at) >= 0 then newest, current_layout = at, layouts[key] end
  end)
  current_layout = current_layout and current_layout:match("^[^" .. INHERITED .. "]*")
  for key, layout in pairs(layouts) do
    if layout == current_layout then layouts[key] = nil end
  end
  return { altered = layouts, unlisted = unlisted }
end

-- Returns nil for an empty set.
local function warning_for(name, set)
  local count, first = 0, nil
  for key in pairs(set) do
    count = count + 1
    if not first or key < first then first = key end
  end
  return first and WARNINGS[name]:format(count, check.shown(first))
end

--- Call at the end of a pass. Returns whether the progress must be saved.
---@return boolean
function StaleRows:report()
  local session, info = self.session, table_info.of(self.session.progress)
  session.warn("reread", has_reread(info) and REREAD or nil)
  session.warn("collided", is_after_snapshot(info, info.collided_ms) and keys.COLLIDED or nil)

  local found = { altered = {}, unlisted = {} }
  if (info.altered or info.unlisted) and info.name ~= table_info.SEVERAL then
    local is_target_current = not (session.is_waiting or session.progress.reconcile)
    if not is_target_current or core.monotonic_ms() < self.due_ms then return false end
    found = scan(self, info)
  end
  local is_resolved = false
  for name, set in pairs(found) do
    local warning = warning_for(name, set)
    session.warn(name, warning)
    if info[name] and not warning then
      table_info.set(session.progress, name, nil)
      is_resolved = true
    end
  end
  self.due_ms = core.monotonic_ms() + self.pause_ms
  self.pause_ms = math.min(2 * self.pause_ms, LONGEST_PAUSE_MS)
  return is_resolved
end

return StaleRows
