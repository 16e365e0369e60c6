-- Reads the change events of Debezium and Maxwell for `produce --changelog`.
local Reader = require "sediment.changelog.reader"
local core = require "sediment.core"
local dumps = require "sediment.command.produce.dumps"
local errors = require "sediment.base.errors"
local json_members = require "sediment.command.produce.json_members"
local registry = require "sediment.registry"
local text = require "sediment.changelog.text"

local must = errors.must

local changes = {}

---@class sediment.change: sediment.changelog.change
---@field action "put"|"delete"|"truncate"|"ddl"
---@field effect? string for "ddl": what happened to the table
---@field event table<string, string> the members of the event, or of the flattened row
---@field deleted? string the JSON text of the deleted row
---@field path string[] the table's name, after those of its database and schema
---@field time? number
---@field time_field? string where the time comes from, if it was read as milliseconds
---@field is_tombstone? boolean
---@field value? string|false the earlier value, in place of a placeholder with --value
---@field dump? table<string, string> the members of the dumped record

local MAXWELL = {
  insert = "put", update = "put", delete = "delete", ["bootstrap-insert"] = "put",
  ["bootstrap-start"] = false, ["bootstrap-complete"] = false,
  ["table-create"] = false, ["table-alter"] = false, ["table-drop"] = "ddl",
  ["database-create"] = false, ["database-alter"] = false, ["database-drop"] = false,
}

-- Statements that remove rows without an event for each. Patterns match the lowercase statement.
local DDL_EFFECTS = {
  { "^drop table ", "dropped" },
  { "^truncate ", "truncated" },
  { "^rename table ", "renamed" },
  { "^alter table %S+ rename to ", "renamed" },
  { "^alter table %S+ drop partition ", "changed by DROP PARTITION" },
  { "^alter table %S+ truncate partition ", "changed by TRUNCATE PARTITION" },
}

---@param raw? string
---@return number?
local function positive(raw)
  local n = raw and #raw < 20 and tonumber(raw:match '^"?(%d+%.?%d*)"?$' or "")
  return n and n > 0 and n or nil
end

---@param ... string? JSON texts
---@return string[]
local function path_of(...)
  local path = {}
  for i = 1, select("#", ...) do path[#path + 1] = text.bytes((select(i, ...))) end
  return path
end

--- Schema changes have their own topic, so their order among the rows is unknown, and they are
--- only reported. A snapshot begins by dropping each table, which means nothing.
---@param event table<string, string>
---@return table?
local function schema_change(event)
  local source = core.json_object(event.source) or {}
  local in_snapshot = (text.bytes(source.snapshot) or "false") ~= "false"
  if in_snapshot or not text.bytes(source.table) then return nil end
  local ddl = (text.bytes(event.ddl) or ""):sub(1, 4096):lower()
  ddl = ddl:gsub("/%*.-%*/", " "):gsub("%s+", " "):gsub("^ ", "")
  local effect = (event.tableChanges or ""):find '"type"%s*:%s*"DROP"' and "dropped" or nil
  for _, rule in ipairs(DDL_EFFECTS) do effect = effect or ddl:find(rule[1]) and rule[2] end
  local path = path_of(source.db, source.schema, source.table)
  return effect and { action = "ddl", effect = effect, path = path }
end

---@class sediment.change_input
---@field reader sediment.changelog.reader
---@field event table<string, string> the members of the payload
---@field payload? string its text, if a key or a schema shows that it is from a connector
---@field schema? sediment.changelog.schema

--- Each returns nil for an event that changes no row.
---@type table<string, fun(input: sediment.change_input): table?>
local READERS = {}

function READERS.debezium(input)
  local event, schema = input.event, input.schema
  local is_row = input.payload and not (event.op == '"m"' and (event.message or ""):find "^{")
    and not Reader.is_event(event, schema)
  if not (is_row or text.bytes(event.op)) then
    local is_heartbeat = event.ts_ms and not next(event, (next(event)))
    local is_boundary = event.id and (event.status == '"BEGIN"' or event.status == '"END"')
    if is_heartbeat or is_boundary then return nil end
    if event.source and (event.ddl or event.tableChanges) then return schema_change(event) end
  end
  if is_row then
    local change = input.reader:flattened(input.payload --[[@as string]], schema) --[[@as table]]
    change.path = path_of(event.__db, event.__schema, event.__table)
    change.deleted = change.action == "delete" and input.payload or nil
    change.plan = schema and schema.plan
    return change
  end
  if not text.bytes(event.op) then
    text.reject "this is not a Debezium change event: it has no field 'op'"
  end
  local change = input.reader:event(event, schema) --[[@as table?]]
  if not change then return nil end
  local source = change.source or {}
  local time = positive(source.ts_ms) or positive(event.ts_ms)
  change.deleted = event.before
  change.path, change.plan = path_of(source.db, source.schema, source.table), schema and schema.row
  change.time = time and math.floor(time)
  change.time_field = positive(source.ts_ms) and "source.ts_ms" or "ts_ms"
  return change
end

function READERS.maxwell(input)
  local event = input.event
  if not event.type then text.reject "this is not a Maxwell event: it has no field 'type'" end
  local action, seconds = MAXWELL[text.bytes(event.type) or ""], positive(event.ts)
  if action == nil then text.reject("the event type %s is not supported", event.type) end
  if not action then return nil end
  local change = {
    action = action, deleted = event.data, old = event.old, effect = "dropped",
    path = path_of(event.database, event.table),
    -- Rows have seconds, and schema changes have milliseconds.
    time = seconds and math.floor(seconds < 1e11 and seconds * 1000 or seconds),
    time_field = seconds and seconds >= 1e11 and "ts" or nil,
  }
  if action ~= "put" then return change end
  if not (event.data or ""):find "^{" then
    text.reject "the event lacks the new row as a JSON object"
  end
  change.row = core.json_minify(event.data)
  return change
end

--- Gives the reader the schema of a dumped key or value, by the topic that it came from.
---@param sink sediment.sink
---@param reader sediment.changelog.reader
---@param dump table<string, string>
---@param part "key"|"value"
---@param bytes string
---@return string
function changes.fetched(sink, reader, dump, part, bytes)
  if not registry.is_framed(bytes) then return bytes end
  local topic = dump.topic and text.bytes(dump.topic) or sink.given.topic
  local envelopes = part == "key" and reader.keys or reader.values
  envelopes.schemas = registry.of(sink.store):of(topic, part)
  must(envelopes.schemas:fetch(bytes))
  return bytes
end

-- A flattened row can have a column named payload.
local function is_envelope(members, may_be_row)
  for name in pairs(members) do
    local is_other = may_be_row and name ~= "payload" and name ~= "schema"
    if is_other or name == "op" or name == "type" then return false end
  end
  return true
end

--- Takes the payload out of a dumped record and a schema envelope. Returns nil for a tombstone.
---@param sink sediment.sink
---@param reader sediment.changelog.reader
---@param members table<string, string>
---@param dump? table<string, string>
---@return sediment.change_input?
local function unwrap(sink, reader, members, dump)
  local payload, schema
  if dump then
    local value = dumps.value(sink, dump)
    if not value then return nil end
    payload, schema = reader.values:open(changes.fetched(sink, reader, dump, "value", value))
    if payload == "null" then return nil end
    members = core.json_object(payload) or text.reject "the record's value is not a JSON object"
    if not (schema or dumps.has_key(dump)) then payload = nil end
  end
  if not schema and members.payload and is_envelope(members, payload ~= nil) then
    local inner = members.payload
    if inner == "null" then return nil end
    schema = reader.values:compile(members.schema)
    members = core.json_object(inner) or text.reject "the payload is not a JSON object"
    payload = (schema or payload) and inner
  end
  return { reader = reader, event = members, payload = payload, schema = schema }
end

--- Returns the change that an object of the input describes, if any.
---@param sink sediment.sink
---@param reader sediment.changelog.reader
---@param names string[]
---@param values string[]
---@return sediment.change?
function changes.read(sink, reader, names, values)
  local members = json_members.by_name(names, values)
  local dump = dumps.origin(members) and members or nil
  local input, change = unwrap(sink, reader, members, dump), nil
  if input then
    if input.event == members and members.__deleted then
      input.payload = text.join(names, values)
    end
    change = READERS[sink.given.changelog](input)
  elseif dump and dumps.has_key(dump) and sink.given.changelog == "debezium" then
    change = { action = "delete", path = {}, is_tombstone = true }
  end
  if change then change.event, change.dump = input and input.event or {}, dump end
  return change
end

return changes
