-- Reads the keys and values that Debezium writes: events or flattened rows, with or without a
-- schema, as JSON or in registry framing.
local Envelopes = require "sediment.changelog.envelopes"
local Placeholders = require "sediment.changelog.placeholders"
local core = require "sediment.core"
local text = require "sediment.changelog.text"
local types = require "sediment.changelog.types"

local OBJECT, QUOTE = 123, 34
local ACTIONS = {
  ['"c"'] = "put", ['"r"'] = "put", ['"u"'] = "put", ['"d"'] = "delete", ['"t"'] = "truncate",
  ['"m"'] = false,
}
local ENVELOPE = {
  op = true, before = true, after = true, source = true, transaction = true, ts_ms = true,
  ts_us = true, ts_ns = true,
}
local AMBIGUOUS = "the value could be a change event or a flattened row; keep the field 'source' "
  .. "in events, or set add.fields=op in the transformation that flattens rows"
local DELETED = { ['"true"'] = true, ["true"] = true }
local STREAMED = { ['"false"'] = true, ["false"] = true, null = true }

---@class sediment.changelog.change
---@field action "put"|"delete"|"truncate"
---@field op? string the JSON text of the event's operation; nil for a flattened row
---@field source? table<string, string> the JSON texts of some members of the event's `source`
---@field row? string the JSON text of the new row
---@field raw_row? string the same, before any conversion
---@field old? string that of the columns before an update; it may lack some
---@field is_wrapped? boolean see WRAPPED
---@field plan? sediment.changelog.plan
---@field has_placeholders? boolean
---@field is_open_snapshot? boolean the row is from a snapshot that does not mark its end
---@field schema? table set by `change`, like the next
---@field unavailable? string[]

---@class sediment.changelog.key
---@field names string[] of its columns
---@field values string[] their JSON texts
---@field payload string the JSON text of the key, before any conversion
---@field schema? sediment.changelog.schema

---@class sediment.changelog.reader
---@field keys sediment.changelog.envelopes
---@field values sediment.changelog.envelopes
---@field placeholders sediment.changelog.placeholders
---@field is_raw? boolean it converts no types
---@field allows_null? boolean a key with a null column is a JSON object, and no error
local Reader = {}
Reader.__index = Reader

Reader.WRAPPED = "the event is in Avro's JSON encoding, which wraps values in the names of their "
  .. "types; read the binary records with --registry"

---@param options? {schemas: table?, is_raw: boolean?, allows_null: boolean?, placeholder: string?}
---@return sediment.changelog.reader
function Reader.new(options)
  options = options or {}
  local keys, values = Envelopes.new(options.schemas), Envelopes.new(options.schemas)
  return setmetatable({
    keys = keys, values = values, is_raw = options.is_raw, allows_null = options.allows_null,
    placeholders = Placeholders.new(options.placeholder),
  }, Reader)
end

-- ---- keys ----

--- One column is the key as it is. Several form a JSON object, like Debezium's own keys.
---@param names string[]
---@param values string[] JSON texts
---@return string? key
---@return string? column one that is null
function Reader.key_of(names, values)
  local parts, bytes = {}, nil
  for i, raw in ipairs(values) do
    bytes = text.bytes(raw)
    if not bytes then return nil, names[i] end
    parts[i] = values[2] and raw:byte() == QUOTE and text.quote(bytes) or bytes
  end
  return parts[2] and text.join(names, parts) or bytes
end

local function plain_key(self, payload, schema)
  local plan = schema and not self.is_raw and schema.plan.logical[1] and schema.plan
  local names, values = text.split(plan and types.rewrite(payload, plan) or payload)
  local key, column = Reader.key_of(names, values)
  if column and self.allows_null then key, column = text.join(names, values), nil end
  if column then text.reject("the key column '%s' is null", column) end
  return key or text.reject "the record's key has no column",
    { names = names, values = values, schema = schema, payload = payload }
end

local function converted(self, payload, schema)
  local convert = schema and not self.is_raw and schema.plan.convert
  if not convert then return payload end
  return convert(payload) or text.reject "the payload does not have the type of its schema"
end

--- Returns the plain key, and its parts if it is a struct. A key that is not JSON is itself.
---@param bytes string
---@return string, sediment.changelog.key?
function Reader:key(bytes)
  local payload, schema = self.keys:open(bytes)
  if not payload then
    if core.is_utf8(bytes) and not bytes:find "^[{%z]" then return bytes end
    text.reject "the record's key is neither JSON nor in registry framing"
  end
  ---@cast payload string
  if payload:byte() ~= OBJECT then
    if payload == "null" then text.reject "the record's key is null" end
    return (assert(text.bytes(converted(self, payload, schema))))
  end
  local key, parts = plain_key(self, payload, schema)
  return key, parts
end

--- Returns the key that a header names. It has no schema, so it takes that of the record's key.
---@param header? string
---@param parts? sediment.changelog.key
---@return string?
function Reader:other_key(header, parts)
  local members = header and core.json_object(header)
  if not (members and parts) then return nil end
  local values = {}
  members = members.schema and core.json_object(members.payload) or members
  for i, name in ipairs(parts.names) do
    if not members[name] then return nil end
    values[i] = members[name]
  end
  return (plain_key(self, text.join(parts.names, values), parts.schema))
end

--- Returns the key of `row`, if it differs from the record's in columns that `keyed_row` matches.
---@param self sediment.changelog.reader
---@param parts? sediment.changelog.key of the record
---@param row? string
---@param keyed_row? string the other side of the update
---@return string?
local function changed_key(self, parts, row, keyed_row)
  local columns = parts and row and keyed_row and core.json_object(row)
  if not (parts and columns) then return nil end
  local differs, names, values = false, text.split(parts.payload)
  for i, name in ipairs(names) do
    local value, own = columns[name], values[i]
    -- A key may be encoded unlike its column, and then the column says nothing about it.
    local is_changed = value and value ~= own and value ~= "null"
      and not self.placeholders.forms[value]
      and (core.json_object(keyed_row, name) or {})[name] == own
    values[i], differs = is_changed and value or own, differs or is_changed
  end
  return differs and (plain_key(self, text.join(names, values), parts.schema)) or nil
end

--- Returns the key that a row had before an update, if the event shows that it was another.
---@param change sediment.changelog.change
---@param parts? sediment.changelog.key of the record
---@return string?
function Reader:old_key(change, parts)
  return changed_key(self, parts, change.old, change.raw_row)
end

--- Returns the key that a row has after an update, if the record has the one from before.
---@param change sediment.changelog.change
---@param parts? sediment.changelog.key of the record
---@return string?
function Reader:new_key(change, parts)
  return changed_key(self, parts, change.raw_row, change.old ~= "null" and change.old or nil)
end

-- ---- values ----

--- Returns the JSON text of any Connect value, and its schema.
---@param bytes string
---@return string?, table?
function Reader:value(bytes)
  local payload, schema = self.values:open(bytes)
  if not payload then text.reject "the value is neither JSON nor in registry framing" end
  local value = payload ~= "null" and converted(self, payload, schema) or nil
  return value, schema and schema.plan.schema
end

local function with_row(self, change, raw, plan)
  -- A snapshot reads every value, so there the word is the column's own.
  if change.op == '"r"' then
    change.row, change.has_placeholders = types.rewrite(raw, not self.is_raw and plan or nil)
  else
    change.row, change.has_placeholders = self.placeholders:rewrite(raw, plan, self.is_raw)
  end
  change.plan, change.raw_row = plan, raw
  return change
end

local function is_row(raw) return raw == "null" or raw ~= nil and raw:byte() == OBJECT end

-- A heartbeat, the boundary of a transaction, or a schema change.
local function is_notice(members)
  if members.ts_ms and not next(members, (next(members))) then return true end
  local is_boundary = members.status == '"BEGIN"' or members.status == '"END"'
  return is_boundary and members.event_count ~= nil and members.data_collections ~= nil
    or (members.ddl or members.tableChanges) ~= nil and (members.source or ""):byte() == OBJECT
end

local function has_columns(members)
  for name in pairs(members) do
    if not ENVELOPE[name] then return true end
  end
  return false
end

--- Whether a payload is an event rather than a flattened row. It rejects other tools' envelopes.
---@param members table<string, string>
---@param schema? sediment.changelog.schema
---@return boolean
function Reader.is_event(members, schema)
  if schema and schema.row and not schema.is_untyped and members.op then return true end
  if not members.op then
    local is_other = members.specversion and members.data
      or is_row(members.before) and is_row(members.after) and members.before ~= members.after
        and (members.source or not next(members, (next(members, (next(members))))))
    if is_other then text.reject "this is not a Debezium change event: it has no field 'op'" end
    return is_notice(members)
  end
  local has_source = (members.source or ""):byte() == OBJECT
  -- A row with a schema has no nested objects, so its columns may have any names.
  local has_object = has_source or (members.after or ""):byte() == OBJECT
    or (members.before or ""):byte() == OBJECT
  if schema and not (schema.is_untyped or has_object) then return false end
  local has_rows = is_row(members.before or "null") and is_row(members.after or "null")
    and (members.after or members.before) ~= nil
  local is_event = has_source and members.op:find '^"%l"$' ~= nil
    or has_rows and ACTIONS[members.op] ~= nil
  if not is_event or has_object or not has_columns(members) then return is_event end
  -- The other members may be a row's columns, or fields that a transformation added to an event.
  if not (members.__op or members.__deleted) then text.reject(AMBIGUOUS) end
  return false
end

local function is_wrapped(row)
  local name = row:match '^{%s*"([%w_.]*)"%s*:%s*{'
  return name and ("." .. name):find "%.Value$" and not text.split(row)[2]
end

--- Returns nil for an event that changes no row.
---@param members table<string, string> of its payload
---@param schema? sediment.changelog.schema
---@return sediment.changelog.change?
function Reader:event(members, schema)
  local action = ACTIONS[members.op]
  if action == nil and members.op then
    text.reject("the operation %s is not supported", members.op)
  end
  if not action then return nil end
  local source = core.json_object(members.source, "ts_ms", "snapshot", "db", "schema", "table",
    "sequence", "lsn", "file", "pos", "row")
  local change = { action = action, op = members.op, source = source }
  if action ~= "put" then return change end
  change.old = members.op == '"u"' and members.before or nil
  change.is_open_snapshot = source and source.snapshot == '"incremental"' or nil
  if (members.after or ""):byte() ~= OBJECT then
    text.reject "the event lacks the new row as a JSON object"
  end
  change.is_wrapped = not schema and is_wrapped(members.after) or nil
  if change.is_wrapped and not self.is_raw then text.reject(Reader.WRAPPED) end
  return with_row(self, change, members.after, schema and schema.row)
end

--- The same for a row that ExtractNewRecordState has flattened.
---@param payload string
---@param schema? sediment.changelog.schema
---@return sediment.changelog.change
function Reader:flattened(payload, schema)
  local marks = payload:find('"__', 1, true) and core.json_object(payload, "__deleted", "__op")
  local deleted = marks and marks.__deleted
  -- A later transformation may have removed __deleted.
  if DELETED[deleted] or marks and not deleted and marks.__op == '"d"' then
    return { action = "delete" }
  end
  if deleted then
    local names, values = text.split(payload)
    for i = #names, 1, -1 do
      if names[i] == "__deleted" then
        table.remove(values, i)
        table.remove(names, i)
      end
    end
    payload = text.join(names, values)
  end
  return with_row(self, { action = "put" }, payload, schema and schema.plan)
end

--- Reads a record's value. A tombstone and a null payload are deletions.
---@param bytes? string
---@return sediment.changelog.change?
function Reader:read(bytes)
  local payload, schema = "null", nil ---@type string?, sediment.changelog.schema?
  if bytes then payload, schema = self.values:open(bytes) end
  if payload == "null" then return { action = "delete" } end
  local members = core.json_object(payload)
    or text.reject "the value is neither a JSON object nor in registry framing"
  if Reader.is_event(members, schema) then return self:event(members, schema) end
  local change = self:flattened(payload --[[@as string]], schema)
  change.source = members.__table and { table = members.__table, db = members.__db }
  local marker = members.__source_snapshot or members.__snapshot -- from the setting add.fields
  change.is_open_snapshot = members.__op == '"r"' or not STREAMED[marker or "null"]
  return change
end

--- Whether a change is the last of its table's snapshot.
---@param change sediment.changelog.change
---@return boolean
function Reader.ends_snapshot(change)
  local snapshot = change.source and change.source.snapshot
  return snapshot == '"last"' or snapshot == '"last_in_data_collection"'
end

--- As `read`, with the fields `schema` and `unavailable`.
---@param bytes? string
---@return sediment.changelog.change?
function Reader:change(bytes)
  local change = self:read(bytes)
  if not (change and change.row) then return change end
  change.schema = change.plan and change.plan.schema
  change.unavailable = change.has_placeholders and self.placeholders:columns(change.row) or nil
  return change
end

return Reader
