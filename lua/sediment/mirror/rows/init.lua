-- A row mirror: it turns Debezium's events into a compacted topic of rows (docs/changelogs.md).
local LargeValues = require "sediment.mirror.rows.large_values"
local Reader = require "sediment.changelog.reader"
local StaleRows = require "sediment.mirror.rows.stale_rows"
local Writer = require "sediment.mirror.rows.writer"
local check = require "sediment.base.check"
local core = require "sediment.core"
local dead_letters = require "sediment.mirror.target.dead_letters"
local errors = require "sediment.base.errors"
local expired = require "sediment.metadata.expired"
local keys = require "sediment.changelog.keys"
local last_header = require "sediment.metadata.last_header"
local position = require "sediment.changelog.position"
local records_reconcile = require "sediment.mirror.records.reconcile"
local registry = require "sediment.registry"
local restored_rows = require "sediment.mirror.rows.restored_rows"
local table_info = require "sediment.mirror.rows.table_info"
local text = require "sediment.changelog.text"
local time_keys = require "sediment.changelog.time_keys"

local must = errors.must

local LOCAL_MS, CLUSTER_MS, LAG_MS = 2000, 60000, 2000
local IS_BAD_RECORD = { invalid_record = true, unsupported = true }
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
---@field other_keys string[] the other spellings of `key`
---@field filled_from? sediment.mirror.version the row whose values replaced its placeholders

---@class sediment.mirror.rows
---@field session sediment.mirror.session
---@field reader sediment.changelog.reader
---@field writer sediment.mirror.row_writer
---@field large_values sediment.mirror.large_values
---@field stale_rows sediment.mirror.stale_rows
---@field columns table see keys.check_columns
---@field reported table<table, true> the schemas whose unknown types it has warned about
---@field deletion? table the last record, if that was a deletion
---@field table_name? string the JSON texts of the last event's table
---@field checked_ms number when the target's configs were read
---@field truncation? sediment.mirror.event to apply next
local Rows = {}
Rows.__index = Rows

local function set_schemas(reader, session)
  local source, topic = session.source, session.settings.topic
  local all = registry.new(session.settings.registry, session.target.store)
  for part, envelopes in pairs { key = reader.keys, value = reader.values } do
    local fetched = all:of(topic, part)
    envelopes.schemas = source.is_cluster and fetched
      or registry.of_source(source.log.store, fetched, topic, part)
  end
end

---@param session sediment.mirror.session
---@return sediment.mirror.rows
function Rows.new(session)
  local self = setmetatable({
    session = session, columns = {}, checked_ms = -math.huge,
    reader = Reader.new { placeholder = session.settings.placeholder },
    writer = Writer.new(session), reported = setmetatable({}, { __mode = "k" }),
  }, Rows)
  set_schemas(self.reader, session)
  self.large_values, self.stale_rows = LargeValues.new(self), StaleRows.new(session, self.writer)
  return self
end

--- Call at the end of each pass. It warns if the rows may differ from the database's.
function Rows:report()
  local session = self.session
  local has_several_tables = table_info.of(session.progress).name == table_info.SEVERAL
  session.warn("incomplete", INCOMPLETE[session.progress.lacks])
  session.warn("tables", has_several_tables and MIXED or nil)
  restored_rows.report(session)
  -- A mirror that exits now has no later commit, and would scan again at its next start.
  if self.stale_rows:report() then session:commit() end
end

--- Call at the start of each pass. Fails if the target can no longer be a table of rows.
function Rows:check_target()
  local session, target, now = self.session, self.session.target, core.monotonic_ms()
  if now - self.checked_ms < (target.is_cluster and CLUSTER_MS or LOCAL_MS) then return end
  target:read_config()
  self.checked_ms = now
  if target.config["cleanup.policy"] ~= "compact" then
    session.is_fatal = true
    errors.fail("policy", NOT_COMPACTED, target.name)
  end
  if target.log:count() ~= session.progress.rows then
    errors.fail("exists", REPARTITIONED, target.name)
  end
end

-- ---- decoding ----

local function with_schema(envelopes, bytes)
  if bytes and registry.is_framed(bytes) then must(envelopes.schemas:fetch(bytes)) end
  return bytes
end

local function time_of_change(self, record, source)
  local digits = source and source.ts_ms
  local ms = digits and #digits < 16 and tonumber(digits)
  if not ms or ms <= 0 then ms = record.timestamp end
  -- A target rejects times far ahead, and the database's clock may be wrong.
  return math.floor(math.min(ms, self.session.target:now() + position.SLACK_MS))
end

--- Returns nil for a record that changes no row.
---@param record table
---@return sediment.mirror.event?
function Rows:decode(record)
  if last_header(record.headers, "__value_schema_id") then
    errors.fail("unsupported", "a schema id in the header __value_schema_id is not supported")
  end
  local change = self.reader:read(with_schema(self.reader.values, record.value))
  if not change then return nil end
  local event = {
    record = record, change = change, ms = time_of_change(self, record, change.source),
    position = position.new(change.source, record.partition, record.offset, record.timestamp),
  }
  if change.action == "truncate" then return event end
  if not record.key then text.reject(KEYLESS) end
  event.key, event.parts = self.reader:key(with_schema(self.reader.keys, record.key))
  event.other_keys = time_keys.others(event.key, event.parts, change)
  return event
end

local function decode_key(self, bytes)
  return (self.reader:key(with_schema(self.reader.keys, bytes)))
end

--- Returns a record's plain key, or nil if that is bad too.
---@param record table
---@return string?
function Rows:key_of(record)
  if not record.key then return nil end
  local key, message, code = errors.catch(decode_key, self, record.key)
  if IS_BAD_RECORD[code] then return nil end
  return must(key, message, code)
end

-- ---- applying an event ----

local function note_table(self, source)
  local progress = self.session.progress
  local name = (source.db or "") .. (source.schema or "") .. source.table
  local saved = table_info.of(progress).name
  if name == self.table_name and saved then return end
  self.table_name = name
  local digest = core.digest("", { { key = name } }):sub(1, 8)
  if saved and saved ~= digest then digest = table_info.SEVERAL end
  table_info.set(progress, "name", digest)
end

local function report_unknown_types(self, plan)
  if not plan or self.reported[plan] then return end
  self.reported[plan] = true
  for _, description in ipairs(plan.unknown) do self.session.warn(description, description) end
end

-- Offsets order the events of one partition.
local function is_later_elsewhere(latest, event)
  if not latest or position.partition(latest) == event.record.partition then return false end
  return position.compare(event.position, latest) < 0
end

-- The spellings of a key are in different partitions.
local function has_later_spelling(self, event)
  if self.session.source.count == 1 then return false end
  for _, key in ipairs(event.other_keys) do
    if is_later_elsewhere(self.writer:recent_position(key, event.ms), event) then return true end
  end
  return false
end

local function delete_other_spellings(self, event)
  for _, key in ipairs(event.other_keys) do
    local version = self.writer:get(key)
    local is_ours = version and version.row ~= Writer.EMPTY_ROW
    if is_ours then self.writer:put(key, nil, event.position, event.ms) end
  end
end

-- Whether a truncation, or an event in another partition, is later.
local function is_superseded(self, event)
  local progress = self.session.progress
  local truncated = event.change.action == "put" and progress.truncated
  if truncated and position.compare(event.position, truncated) < 0 then return true end
  if has_later_spelling(self, event) then return true end
  if not progress.moves then return false end

  local latest = self.writer:recent_position(event.key, event.ms)
  if not latest then
    if event.change.row then restored_rows.check(self.session, event.ms) end
    return false
  end
  return is_later_elsewhere(latest, event)
end

local function prepare_truncation(self, event)
  local progress = self.session.progress
  if progress.truncated and position.compare(event.position, progress.truncated) <= 0 then
    return nil
  end
  if table_info.of(progress).name == table_info.SEVERAL then
    text.reject "a truncation would also delete other tables' rows"
  end
  if self.session.chunk.count > 0 or next(self.writer.pending) then return "commit" end
  self.truncation = event
  return "truncate"
end

-- An update of the key is under only one of its keys, so neither partitions nor compaction keep the
-- other in order.
local function reject_key_update(self, event)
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

-- The tombstone after a deletion has no position of its own.
local function is_tombstone_of(deletion, record)
  if not deletion or record.value or deletion.key ~= record.key then return false end
  return deletion.partition == record.partition and deletion.offset < record.offset
end

local function note_event(self, event)
  local session, progress, change = self.session, self.session.progress, event.change
  if event.parts then keys.check_columns(progress, event.parts, change, self.columns) end
  keys.note_place(progress, event.record, event.parts, session.source.count)
  restored_rows.note(session, event)
  report_unknown_types(self, change.plan)
  if progress.lacks == "snapshot" and Reader.ends_snapshot(change) then
    progress.lacks, progress.reconcile = nil, "keys"
  end
  if change.action == "delete" and event.record.value then self.deletion = event.record end
end

-- Returns what LargeValues:fill does.
local function resolve_large_values(large_values, event)
  local change, needed = event.change, nil
  if change.row then needed = large_values:before_insertion(event) end
  if not needed and change.has_placeholders then needed = large_values:fill(event) end
  if not needed and change.action == "delete" then needed = large_values:before_deletion(event) end
  return needed
end

-- Returns what is needed first, if the record cannot be applied yet.
local function apply(self, record)
  local deletion = self.deletion
  self.deletion = nil
  if is_tombstone_of(deletion, record) then return nil end
  local event = self:decode(record)
  if not event then return nil end

  local change = event.change
  if change.source and change.source.table then note_table(self, change.source) end
  if change.action == "truncate" then return prepare_truncation(self, event) end
  note_event(self, event)
  if change.old then reject_key_update(self, event) end
  if is_superseded(self, event) then return nil end
  local needed = resolve_large_values(self.large_values, event)
  if needed == "skip" then return nil end
  if needed then return needed end

  self.large_values:forget_skipped(event.key)
  local layout = change.row and self.stale_rows:note(event)
  local is_expiry = expired.is_marked(record.value, record.headers)
  self.writer:put(event.key, change.row, event.position, event.ms, layout, is_expiry)
  delete_other_spellings(self, event)
end

-- Returns "commit" if the records before a bad one must be committed before the mirror stops.
local function handle_failure(self, record, failure, is_first)
  local session = self.session
  if not (type(failure) == "table" and IS_BAD_RECORD[failure.code]) then error(failure, 0) end
  if session.settings.dead_letter then
    dead_letters.add(session, record, failure.message)
    return nil
  end
  if not is_first or session.chunk.count > 0 then return "commit" end
  session.is_fatal = true
  errors.fail(failure.code, "%s: %s", dead_letters.origin(record), failure.message)
end

-- Right at the log end of a cluster, a gap in the offsets is a transaction's marker.
local function is_at_cluster_end(session)
  if not (session.source.is_cluster and session.is_caught_up) then return false end
  return core.monotonic_ms() - session.stepped_ms < session.pause_ms + LAG_MS
end

--- Adds the rows of a record buffer to the chunk. Returns how many records it has taken, and what
--- is needed before the next one: "commit", "wait" (see large_values.lua) or "truncate".
---@param p integer
---@param records any
---@param expected integer the offset at which the read has begun
---@return integer, string?
function Rows:add(p, records, expected)
  local session = self.session
  local ignores_gaps = is_at_cluster_end(session)
  for i = 1, #records do
    local record = records:record(i, session.source.log.name, p)
    if record.offset > expected and not ignores_gaps then
      self.large_values:note_gap(p, record.offset)
    end
    expected = record.offset + 1
    local ok, needed = pcall(apply, self, record)
    if not ok then needed = handle_failure(self, record, needed, i == 1) end
    if needed == "truncate" and i > 1 then needed = "commit" end
    if needed then return i - 1, needed end
    session.pace(#(record.value or ""))
  end
  return #records
end

--- Call for a record that goes to the dead letters.
---@param record table
function Rows:note_dead_letter(record)
  local key = self:key_of(record)
  if key then self.large_values:note_skipped(key) end
end

-- ---- deletions ----

--- Commits tombstones for keys.
---@param list string[]
---@param at string their position
---@param ms number
function Rows:delete(list, at, ms)
  local function add(key) self.writer:put(key, nil, at, ms) end
  records_reconcile.delete_keys(self.session, list, add)
end

--- Deletes the rows that are older than the truncation at which `add` has stopped. The progress is
--- still before it, so a crash only repeats this.
function Rows:truncate()
  local event, older, list = assert(self.truncation), {}, {}
  self.writer:scan(function(key, row, at, is_ours)
    older[key] = nil
    if not (row and is_ours) then return end
    if not at or position.compare(at, event.position) <= 0 then older[key] = true end
  end)
  for key in pairs(older) do table.insert(list, key) end
  self:delete(list, event.position, event.ms)
  self.truncation = nil
  self.session.progress.truncated = event.position
end

return Rows
