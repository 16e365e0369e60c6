-- --changelog: applies the change events of Debezium or Maxwell to a topic of rows.
local call = require "sediment.admin.call"
local dumps = require "sediment.command.produce.dumps"
local fields = require "sediment.command.produce.fields"
local json = require "sediment.command.json"
local members = require "sediment.command.produce.json_members"
local scanner = require "sediment.command.produce.json_scanner"
local text = require "sediment.command.text"

---@class sediment.change
---@field action "put"|"delete"|"truncate"|"ddl"
---@field effect? string for "ddl": what happened to the table
---@field row? string the JSON text of the new row, or of the deleted one
---@field old? string that of the columns before an update; it may lack some
---@field path string[] the table's name, after those of its database and schema
---@field time? number
---@field time_field? string where the time comes from, if it was read as milliseconds

local DEBEZIUM = { c = "put", r = "put", u = "put", d = "delete", t = "truncate", m = false }
local MAXWELL = {
  insert = "put", update = "put", delete = "delete", ["bootstrap-insert"] = "put",
  ["bootstrap-start"] = false, ["bootstrap-complete"] = false,
  ["table-create"] = false, ["table-alter"] = false, ["table-drop"] = "ddl",
  ["database-create"] = false, ["database-alter"] = false, ["database-drop"] = false,
}
local UNAVAILABLE = "__debezium_unavailable_value"

---@param raw? string
---@return table<string, string>? members nil unless it is an object
local function object(raw)
  return raw and raw:find "^{" and members.by_name(members.split(raw)) or nil
end

---@param raw? string
---@return number?
local function positive(raw)
  local n = raw and #raw < 20 and tonumber(raw:match '^"?(%d+%.?%d*)"?$' or "")
  return n and n > 0 and n or nil
end

---@param sink sediment.sink
---@param ... string? JSON texts
---@return string[]
local function path_of(sink, ...)
  local path = {}
  for i = 1, select("#", ...) do
    path[#path + 1] = members.bytes(sink, (select(i, ...)))
  end
  return path
end

-- Statements that remove rows without an event for each. Patterns match the lowercase statement.
local DDL_EFFECTS = {
  { "^drop table ", "dropped" },
  { "^truncate ", "truncated" },
  { "^rename table ", "renamed" },
  { "^alter table %S+ rename to ", "renamed" },
  { "^alter table %S+ drop partition ", "changed by DROP PARTITION" },
  { "^alter table %S+ truncate partition ", "changed by TRUNCATE PARTITION" },
}

--- Schema changes have their own topic, so their order among the rows is unknown, and they are
--- only reported. A snapshot begins by dropping each table, which means nothing.
---@param sink sediment.sink
---@param event table<string, string>
---@return sediment.change?
local function schema_change(sink, event)
  local source = object(event.source) or {}
  local in_snapshot = (members.bytes(sink, source.snapshot) or "false") ~= "false"
  if in_snapshot or not members.bytes(sink, source.table) then return nil end
  local ddl = (members.bytes(sink, event.ddl) or ""):sub(1, 4096):lower()
  ddl = ddl:gsub("/%*.-%*/", " "):gsub("%s+", " "):gsub("^ ", "")
  local effect = (event.tableChanges or ""):find '"type"%s*:%s*"DROP"' and "dropped" or nil
  for _, rule in ipairs(DDL_EFFECTS) do
    effect = effect or ddl:find(rule[1]) and rule[2]
  end
  local path = path_of(sink, source.db, source.schema, source.table)
  return effect and { action = "ddl", effect = effect, path = path }
end

--- Each returns nil for an event that changes no row.
---@type table<string, fun(sink: sediment.sink, event: table<string, string>): sediment.change?>
local READERS = {}

function READERS.debezium(sink, event)
  local op = members.bytes(sink, event.op)
  if not op then
    local is_heartbeat = event.ts_ms and not next(event, (next(event)))
    local is_boundary = event.id and (event.status == '"BEGIN"' or event.status == '"END"')
    if is_heartbeat or is_boundary then return nil end
    if event.source and (event.ddl or event.tableChanges) then return schema_change(sink, event) end
    sink.reject "this is not a Debezium change event: it has no field 'op'"
  end
  local action, source = DEBEZIUM[op], object(event.source) or {}
  if action == nil then sink.reject("the operation %s is not supported", event.op) end
  if action == "put" and (event.after or ""):find(UNAVAILABLE, 1, true) then
    local warning = "the row has the placeholder %s instead of an unchanged value; %s"
    sink:warn(warning, UNAVAILABLE, "in PostgreSQL, set REPLICA IDENTITY FULL")
  end
  local time = positive(source.ts_ms) or positive(event.ts_ms)
  return action and {
    action = action,
    row = event[action == "put" and "after" or "before"],
    old = op == "u" and event.before or nil,
    path = path_of(sink, source.db, source.schema, source.table),
    time = time and math.floor(time),
    time_field = positive(source.ts_ms) and "source.ts_ms" or "ts_ms",
  } or nil
end

function READERS.maxwell(sink, event)
  if not event.type then sink.reject "this is not a Maxwell event: it has no field 'type'" end
  local action, seconds = MAXWELL[members.bytes(sink, event.type) or ""], positive(event.ts)
  if action == nil then sink.reject("the event type %s is not supported", event.type) end
  return action and {
    action = action,
    row = event.data,
    old = event.old,
    effect = "dropped",
    path = path_of(sink, event.database, event.table),
    -- Rows have seconds, and schema changes have milliseconds.
    time = seconds and math.floor(seconds < 1e11 and seconds * 1000 or seconds),
    time_field = seconds and seconds >= 1e11 and "ts" or nil,
  } or nil
end

--- The event inside a dumped record and a schema envelope; nil for a tombstone.
---@param sink sediment.sink
---@param event table<string, string>
---@return table<string, string>?
local function unwrap(sink, event)
  if dumps.origin(event) then
    local value = dumps.value(sink, event)
    if not value or value == "null" then return nil end
    local ok, after = pcall(scanner.scan, value, 1)
    local inner = ok and not value:find("%S", after) and object(value)
    if not inner then return sink.reject "the record's value is not a JSON object" end
    event = inner
  end
  if not event.payload or event.op or event.type then return event end
  if event.payload == "null" then return nil end
  return object(event.payload) or sink.reject "the payload is not a JSON object"
end

--- One column is the key as it is. Several form a JSON object, like Debezium's own keys.
---@param sink sediment.sink
---@param names string[]
---@param values string[]
---@return string? key
---@return string? column one that is null
local function key_of(sink, names, values)
  local wanted, parts, bytes = sink.given.key, {}, nil
  local is_list = wanted:find "," and not fields.find(names, wanted)
  for column in wanted:gmatch(is_list and "[^, ][^,]*" or ".+") do
    local raw = members.field(sink, column, names, values)
    bytes = members.bytes(sink, raw)
    if not bytes then return nil, column end
    local name = names[fields.find(names, column)] or column
    parts[#parts + 1] = json.quote(name) .. ":" .. (raw:find '^"' and json.quote(bytes) or bytes)
  end
  if not bytes then sink.reject "--key names no column" end
  return parts[2] and "{" .. table.concat(parts, ",") .. "}" or bytes
end

--- The key before an update, if the event tells it.
---@param sink sediment.sink
---@param change sediment.change
---@param names string[]
---@param values string[]
---@return string?
local function old_key_of(sink, change, names, values)
  local old, merged = object(change.old), {}
  if not old then return nil end
  for i, name in ipairs(names) do
    merged[i] = old[name] or values[i]
  end
  return (key_of(sink, names, merged))
end

--- --timestamp names a field of the event or of the row. A deleted row has no time of deletion.
---@param sink sediment.sink
---@param change sediment.change
---@param event table<string, string>
---@return number?
local function time_of(sink, change, event)
  local path = sink.given.timestamp
  local unit = not path and change.time_field and fields.other_unit(change.time or 0)
  if unit then
    local problem = "%.0f does not look like milliseconds; pass --timestamp %s --timestamp-unit %s"
    sink.reject(problem, change.time, change.time_field, unit)
  end
  if not path then
    if change.time_field and change.time then fields.note_milliseconds(sink, change.time) end
    return change.time
  end
  local outer = path:match "^[^.]*"
  if not event[outer] and change.action ~= "put" then return change.time end
  local names, values = { outer }, { event[outer] }
  if not event[outer] then names, values = members.split(change.row) end
  local raw = members.field(sink, path, names, values)
  return fields.timestamp(sink, members.bytes(sink, raw) or raw)
end

---@param sink sediment.sink
---@param change sediment.change
---@param event table<string, string>
local function apply_to_row(sink, change, event)
  local given, is_put = sink.given, change.action == "put"
  if not (change.row or ""):find "^{" then
    sink.reject("the event lacks the %s row as a JSON object", is_put and "new" or "deleted")
  end
  local names, values = members.split(change.row)
  local key, null_column = key_of(sink, names, values)
  if not key then sink.reject("the key column '%s' is null", null_column) end
  if key == "" and not is_put then
    -- PostgreSQL fills the other columns of a deleted row with placeholders.
    sink:advise "the deleted row has an empty key; check that --key names the primary key"
  end
  local time, old_key, value = time_of(sink, change, event), nil, nil
  if is_put then
    old_key = old_key_of(sink, change, names, values)
    value = given.value and members.field(sink, given.value, names, values) or change.row
  end
  value = members.bytes(sink, value)
  if old_key and old_key ~= key then sink:append(old_key, nil, time) end
  sink:append(key, value, time)
end

---@param sink sediment.sink
---@param time? number
local function truncate(sink, time)
  if sink.given.partition then sink.reject "a truncation cannot be applied with --partition" end
  sink:finish()
  local keys_only = { decode = function() return true end }
  local state = call.must(sink.store:table(sink.given.topic, keys_only))
  for key in state:pairs() do
    sink:append(key, nil, time)
  end
  local deleted = text.count(state:count(), "key")
  state:close()
  text.complain("sediment produce", ("line %d: a truncation deleted %s"):format(sink.line, deleted))
end

--- A truncation has no key, so it is not ordered with the rows of a topic's other partitions.
---@param sink sediment.sink
---@param load { newest?: number, truncated_at?: number }
---@param change sediment.change
local function check_order(sink, load, change)
  local time, is_truncation = change.time, change.action == "truncate"
  if not time then return end
  if time < (is_truncation and load.newest or load.truncated_at or 0) then
    local problem = is_truncation and "this truncation also deletes rows that are newer than it"
      or "this row is older than the truncation before it"
    sink:advise("%s; sort the events by source.ts_ms", problem)
  end
  load.newest = math.max(load.newest or 0, time)
  if is_truncation then load.truncated_at = time end
end

---@param name string with its database and schema
---@param wanted string
---@return boolean
local function is_named(name, wanted) return ("." .. name):sub(-#wanted - 1) == "." .. wanted end

---@param sink sediment.sink
---@param load { table?: string, truncated_at?: number }
---@param change sediment.change
local function report_ddl(sink, load, change)
  local wanted, path = sink.given.table or load.table, change.path
  local warning = "the table %s was " .. change.effect .. "; its rows stay in the topic"
  if change.effect == "truncated" then
    if load.truncated_at then return end -- The connector sends truncate events too.
    warning = warning .. " unless a truncate event follows (see skipped.operations)"
  end
  -- A statement can concern several tables, as a rename does.
  for name in (table.remove(path) or ""):gmatch "[^,]+" do
    if wanted and is_named(table.concat(path, ".") .. "." .. name, wanted) then
      sink:warn(warning, name)
    end
  end
end

--- Whether the event is of the table to load. The keys of different tables would collide.
---@param sink sediment.sink
---@param load { table?: string, is_mixed?: boolean }
---@param change sediment.change
---@return boolean
local function is_selected(sink, load, change)
  local name, wanted = table.concat(change.path, "."), sink.given.table
  if wanted and not is_named(name, wanted) then return false end
  if name == "" or name == load.table then return true end
  if load.table and (not wanted or change.action == "truncate") then
    sink.reject("the input has the tables %s and %s; choose one with --table", load.table, name)
  elseif load.table then
    load.is_mixed = true
    sink:warn("--table matches both %s and %s, whose keys may collide", load.table, name)
  end
  load.table = load.table or name
  return true
end

---@param sink sediment.sink
---@return fun(raw: string, names: string[], values: string[])
return function(sink)
  local read, load, policy = READERS[sink.given.changelog], {}, sink.config["cleanup.policy"]
  if policy ~= "" and not policy:find "compact" then
    sink:warn "the topic is not compacted, so retention may delete rows; set cleanup.policy=compact"
  end
  return function(raw, names, values)
    fields.check_utf8(sink, raw)
    local event = unwrap(sink, members.by_name(names, values))
    local change = event and read(sink, event)
    if not (event and change) then return end
    if change.action == "ddl" then
      report_ddl(sink, load, change)
    elseif not is_selected(sink, load, change) then
      sink.other_table = table.concat(change.path, ".")
    elseif change.action ~= "truncate" then
      check_order(sink, load, change)
      apply_to_row(sink, change, event)
    elseif load.is_mixed then
      sink.reject "a truncation would also delete the rows of the other tables; narrow --table"
    else
      check_order(sink, load, change)
      truncate(sink, time_of(sink, change, event))
    end
  end
end
