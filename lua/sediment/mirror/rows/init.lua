-- A row mirror: it turns Debezium's events into a compacted topic of rows (docs/changelogs.md).
local Audit = require "sediment.mirror.rows.stale_rows"
local LargeValues = require "sediment.mirror.rows.large_values"
local Reader = require "sediment.changelog.reader"
local Writer = require "sediment.mirror.rows.writer"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local facts = require "sediment.mirror.rows.table_info"
local keys = require "sediment.changelog.keys"
local last_header = require "sediment.metadata.last_header"
local letters = require "sediment.mirror.target.dead_letters"
local position = require "sediment.changelog.position"
local registry = require "sediment.registry"
local revivals = require "sediment.mirror.rows.restored_rows"
local text = require "sediment.changelog.text"

local must = errors.must

local TOMBSTONES, TOMBSTONE_BYTES = 5000, 256 * 1024
local LOCAL_MS, CLUSTER_MS, LAG_MS = 2000, 60000, 2000
local BAD = { invalid_record = true, unsupported = true }
local KEYLESS = "the record has no key. Give the table a primary key, or set the connector's "
  .. "message.key.columns; then take a new snapshot, and pass this event with --dead-letter"
local REKEYED = "the update changes the primary key from %s to %s, which would leave the old row. "
  .. "Let its producer send a deletion and an insertion, as Debezium does"
local MIXED = "the source has the events of several tables, whose keys may collide"
local INCOMPLETE = {
  events = "the source has deleted events that were never mirrored, so the rows may be incomplete "
    .. "or outdated. To repair that, delete its topic and let the connector take a new snapshot",
  snapshot = "the source was recreated without a snapshot, so the rows may be incomplete or "
    .. "outdated. Let the connector take one, or for flattened rows mirror to a new topic",
}
local NOT_COMPACTED = "topic '%s' of the target needs cleanup.policy=compact, or it would delete "
  .. "rows that the database still has"
local REPARTITIONED = "topic '%s' of the target has gained partitions, so its rows would be in "
  .. "two; mirror to a new topic"

---@class sediment.mirror.event
---@field record table as it is in the source
---@field change sediment.changelog.change
---@field position string
---@field ms number the time of the change
---@field key string
---@field parts? sediment.changelog.key

---@class sediment.mirror.rows
---@field session sediment.mirror.session
---@field reader sediment.changelog.reader
---@field schemas table
---@field writer sediment.mirror.row_writer
---@field large_values sediment.mirror.large_values
---@field audit sediment.mirror.row_audit
---@field columns table see keys.check_columns
---@field reported table<table, true> the schemas whose unknown types it has warned about
---@field deleted? table the last record, if that was a deletion
---@field table? string the JSON texts of the last event's table
---@field checked_ms? number when the target's configs were read
---@field truncation? sediment.mirror.event to apply next
local Rows = {}
Rows.__index = Rows

-- A local source may have saved the schemas of its records. Others are saved in the target.
local function schemas_of(session)
  local fetched = registry.new(session.settings.registry, session.target.store)
  if session.source.is_cluster then return fetched end
  local saved = registry.of(session.source.log.store)
  local function choose(bytes)
    return select(3, saved:codec(bytes)) == "not_found" and fetched or saved
  end
  return {
    fetch = function(_, bytes)
      if choose(bytes) == saved then return true end
      return fetched:fetch(bytes)
    end,
    codec = function(_, bytes) return choose(bytes):codec(bytes) end,
  }
end

---@param session sediment.mirror.session
---@return sediment.mirror.rows
function Rows.new(session)
  local schemas = schemas_of(session)
  local self = setmetatable({
    session = session, schemas = schemas, columns = {},
    reader = Reader.new { schemas = schemas, placeholder = session.settings.placeholder },
    writer = Writer.new(session), reported = setmetatable({}, { __mode = "k" }),
  }, Rows)
  self.large_values, self.audit = LargeValues.new(self), Audit.new(session, self.writer)
  return self
end

--- Call at the end of each pass. It warns if the rows may differ from the database's.
---@param save fun(session: sediment.mirror.session): any
function Rows:report(save)
  local session = self.session
  session.warn("incomplete", INCOMPLETE[session.progress.lacks])
  session.warn("tables", facts.of(session.progress).name == "*" and MIXED or nil)
  revivals.report(session)
  -- A mirror that exits now has no later commit, and would scan again at its next start.
  if self.audit:report() then must(save(session)) end
end

--- Call at the start of each pass.
function Rows:check()
  local session = self.session
  local state, target = session.progress, session.target
  local now = core.monotonic_ms()
  if now - (self.checked_ms or -math.huge) >= (target.is_cluster and CLUSTER_MS or LOCAL_MS) then
    target.config, self.checked_ms = must(target.log.topic:config()), now
    session.is_fatal = target.config["cleanup.policy"] ~= "compact"
    if session.is_fatal then errors.fail("policy", NOT_COMPACTED, target.name) end
    local has_grown = target.log:count() ~= state.rows
    if has_grown then errors.fail("exists", REPARTITIONED, target.name) end
  end
end

-- ---- events ----

local function prepare(self, bytes)
  if bytes and registry.is_framed(bytes) then must(self.schemas:fetch(bytes)) end
  return bytes
end

--- Returns nil for a record that changes no row.
---@param record table
---@return sediment.mirror.event?
function Rows:decode(record)
  if last_header(record.headers, "__value_schema_id") then
    errors.fail("unsupported", "a schema id in the header __value_schema_id is not supported")
  end
  local change = self.reader:read(prepare(self, record.value))
  if not change then return nil end
  local source = change.source
  local ms = source and source.ts_ms and #source.ts_ms < 16 and tonumber(source.ts_ms) or 0
  -- A target rejects times far ahead, and the database's clock may be wrong.
  ms = math.min(ms > 0 and ms or record.timestamp, self.session.target:now() + position.SLACK_MS)
  local event = {
    record = record, change = change, ms = math.floor(ms),
    position = position.new(source, record.partition, record.offset, record.timestamp),
  }
  if change.action == "truncate" then return event end
  if not record.key then text.reject(KEYLESS) end
  event.key, event.parts = self.reader:key(prepare(self, record.key))
  return event
end

local function note_table(self, source)
  local state, name = self.session.progress, (source.db or "") .. (source.schema or "") .. source.table
  local known = facts.of(state).name
  if name == self.table and known then return end
  local digest = core.digest("", { { key = name } }):sub(1, 8)
  self.table = name
  facts.set(state, "name", (known or digest) == digest and digest or "*")
end

local function report_types(self, plan)
  self.reported[plan] = true
  for _, description in ipairs(plan.unknown) do self.session.warn(description, description) end
end

-- Offsets order the events of one partition.
local function is_superseded(self, event)
  local state = self.session.progress
  local truncated = event.change.action == "put" and state.truncated
  if truncated and position.compare(event.position, truncated) < 0 then return true end
  local latest = state.moves and self.writer:recent_position(event.key, event.ms)
  if state.moves and not latest and event.change.row then revivals.check(self.session, event.ms) end
  return latest and position.partition(latest) ~= event.record.partition
    and position.compare(event.position, latest) < 0
end

local function meet_truncation(self, event)
  local state = self.session.progress
  if state.truncated and position.compare(event.position, state.truncated) <= 0 then return nil end
  if facts.of(state).name == "*" then
    text.reject "a truncation would also delete other tables' rows"
  end
  if self.session.chunk.count > 0 or next(self.writer.pending) then return "commit" end
  self.truncation = event
  return "truncate"
end

-- Such an event is under only one of its keys, so neither partitions nor compaction keep the other
-- in order.
local function check_update(self, event)
  local new_key = self.reader:new_key(event.change, event.parts)
  if new_key and new_key ~= event.key then
    text.reject(REKEYED, check.shown(event.key), check.shown(new_key))
  end
  local old_key = self.reader:old_key(event.change, event.parts)
  if not old_key or old_key == event.key then return end
  if self.session.source.count > 1 or self.writer:get(old_key) then
    text.reject(REKEYED, check.shown(old_key), check.shown(event.key))
  end
end

-- Returns why the record cannot be applied yet, if so.
local function apply(self, record)
  local session, deleted = self.session, self.deleted
  self.deleted = nil
  -- The tombstone after a deletion has no position of its own.
  if not record.value and deleted and deleted.key == record.key
    and deleted.partition == record.partition and deleted.offset < record.offset then
    return nil
  end
  local event = self:decode(record)
  if not event then return nil end
  local state, change, source = session.progress, event.change, event.change.source
  if source and source.table then note_table(self, source) end
  if change.action == "truncate" then return meet_truncation(self, event) end
  if event.parts then keys.check_columns(state, event.parts, change, self.columns) end
  keys.note_place(state, record, event.parts, session.source.count)
  revivals.note(session, event)
  if change.plan and not self.reported[change.plan] then report_types(self, change.plan) end
  if state.lacks == "snapshot" and Reader.ends_snapshot(change) then
    state.lacks, state.reconcile = nil, "keys"
  end
  self.deleted = change.action == "delete" and record.value and record or nil
  if change.old then check_update(self, event) end
  if is_superseded(self, event) then return nil end
  local obstacle = change.row and self.large_values:before_insertion(event)
    or change.has_placeholders and self.large_values:fill(event)
    or change.action == "delete" and self.large_values:before_deletion(event)
  if obstacle then return obstacle ~= "skip" and obstacle or nil end
  if state.skipped then self.large_values:forget_skipped(event.key) end
  local layout = change.row and self.audit:note(event)
  local is_expiry = expired.is_marked(record.value, record.headers)
  self.writer:put(event.key, change.row, event.position, event.ms, layout, is_expiry)
end

--- Adds the rows of a record buffer to the chunk. Returns how many records it has taken, and why it
--- has stopped before the last: "commit", "wait" (see large_values.lua) or "truncate".
---@param p integer
---@param records any
---@param expected integer the offset at which the read has begun
---@return integer, string?
function Rows:add(p, records, expected)
  local session = self.session
  local is_at_end = session.source.is_cluster and session.is_caught_up
    and core.monotonic_ms() - session.stepped_ms < session.pause_ms + LAG_MS
  for i = 1, #records do
    local record = records:record(i, session.source.log.name, p)
    -- Right behind the log end of a cluster, a gap is a transaction's marker.
    local is_gap = record.offset > expected and not is_at_end
    if is_gap then self.large_values:note_gap(p, record.offset) end
    expected = record.offset + 1
    local ok, obstacle = pcall(apply, self, record)
    if not ok then
      if not (type(obstacle) == "table" and BAD[obstacle.code]) then error(obstacle, 0) end
      if not session.settings.dead_letter then
        if i > 1 or session.chunk.count > 0 then return i - 1, "commit" end
        session.is_fatal = true
        errors.fail(obstacle.code, "%s: %s", letters.place(record), obstacle.message)
      end
      letters.add(session, record, obstacle.message)
    elseif obstacle then
      return i - 1, obstacle == "truncate" and i > 1 and "commit" or obstacle
    end
    session.pace(#(record.value or ""))
  end
  return #records
end

--- Returns a record's plain key, or nil if that is bad too.
---@param record table
---@return string?
function Rows:key_of(record)
  local key, message, code = errors.catch(function()
    return record.key and (self.reader:key(prepare(self, record.key)))
  end)
  return not BAD[code] and must(key, message, code) or nil
end

--- Call for a record that goes to the dead letters.
---@param record table
function Rows:note_letter(record)
  local key = self:key_of(record)
  if key then self.large_values:note_skipped(key) end
end

-- ---- deletions ----

--- Commits tombstones for keys, in chunks that a transaction can take.
---@param list string[]
---@param at string their position
---@param ms number
---@param save fun(session: sediment.mirror.session): any
function Rows:delete(list, at, ms, save)
  local bytes = 0
  for i, key in ipairs(list) do
    self.writer:put(key, nil, at, ms)
    bytes = bytes + #key
    if i % TOMBSTONES == 0 or i == #list or bytes > TOMBSTONE_BYTES then
      bytes = must(save(self.session)) and 0
    end
  end
end

--- Deletes the rows that are older than the truncation at which `add` has stopped. The progress is
--- still before it, so a crash only repeats this.
---@param save fun(session: sediment.mirror.session): any
function Rows:truncate(save)
  local event, is_older, list = assert(self.truncation), {}, {}
  self.writer:scan(function(key, row, at, is_ours)
    is_older[key] = row and is_ours and (not at or position.compare(at, event.position) <= 0) or nil
  end)
  for key in pairs(is_older) do list[#list + 1] = key end
  self:delete(list, event.position, event.ms, save)
  self.truncation, self.session.progress.truncated = nil, event.position
end

function Rows:close() self.writer:close() end

return Rows
