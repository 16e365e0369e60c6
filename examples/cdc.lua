-- Change data capture: a row mirror turns Debezium's events into a table, which gets an index.
--     lua examples/cdc.lua STORE [EVENTS [LINES]]
--
-- EVENTS has one {"key": ..., "value": ...} per line; see data/customers.md. With LINES, it stops
-- after that many. A later run skips the events that it has had. Needs lua-cjson.
local cjson = require "cjson.safe"
local sediment = require "sediment"
cjson.decode_invalid_numbers(false)

local path = arg[2] or arg[0]:gsub("[^/]*$", "") .. "data/customers.ndjson"
if not arg[1] then
  io.stderr:write "usage: lua examples/cdc.lua STORE [EVENTS [LINES]]\n"
  os.exit(2)
end
local store = assert(sediment.open(arg[1]))

local function check(result, message)
  if result then return result end
  io.stderr:write(message, "\n")
  store:close()
  os.exit(1)
end

-- 1. Append the file to a topic. With a real connector, skip this and mirror from its cluster.

-- Returns the text of a member that is an object. Encoding it again would round its numbers.
local function member(json, name)
  local masked = json:gsub("\\.", "__"):gsub('%b""', function(s) return s:gsub("[{}]", "_") end)
  for found, from, to in masked:gmatch '"([^"]*)"%s*:%s*()%b{}()' do
    if found == name then return json:sub(from, to - 1) end
  end
end

local function field(object, name)
  if type(object) ~= "table" or object[name] == cjson.null then return nil end
  return object[name]
end

local function payload(object) return field(object, "payload") or object end

local events, seen, last = assert(store:topic("customer_events", { retention_ms = -1 })), {}, {}

-- Notes an event as `last`. A connector that restarts repeats events with the same LSN.
local function note(key, value)
  local change = payload(cjson.decode(value or "null"))
  local op, lsn = field(change, "op"), tonumber(field(field(change, "source"), "lsn") or "")
  local id = lsn and ("%s %.0f"):format(op, lsn) or value or ""
  -- A change of the primary key is a deletion and an insertion with one LSN.
  local old_key = op == "c" and last.op == "d" and lsn and lsn == last.lsn and last.key or nil
  seen[key] = value and seen[key] or {}
  local is_known = seen[key][id] or lsn and lsn < (seen[key].lsn or 0)
  last = { key = key, op = op, lsn = lsn, old_key = old_key, is_new = not is_known }
  seen[key][id] = true
  -- A transaction that commits after a snapshot may have a lower LSN than that.
  if last.is_new and op ~= "r" then seen[key].lsn = lsn end
end
for _, key, value in events:records() do note(key or "", value) end

-- Returns whether the event is new.
local function append(line, where)
  local event = check(cjson.decode(line), where .. "expected one JSON object per line in UTF-8")
  local change = payload(field(event, "value"))
  local key, value, op = member(line, "key"), member(line, "value"), field(change, "op")
  check(field(payload(field(event, "key")), "id") or op == "t", where .. "key.id must be set")
  check(event.value == cjson.null or op, where .. "value must be null or a change event")
  local has_row = type(field(change, "after")) == "table"
  check(has_row or not value or op == "d" or op == "t", where .. "value.after must be an object")
  if not value and last.op == "d" and last.key == key then return last.is_new end
  note(key or "", value)
  if not last.is_new then return false end
  return check(events:append(key, value, { headers = { ["__debezium.oldkey"] = last.old_key } }))
end

local number, count, applied = 0, 0, 0
for line in check(io.open(path, "rb")):lines() do
  number = number + 1
  if number > (tonumber(arg[3]) or math.huge) then break end
  local text = line:gsub("^\239\187\191", "") -- byte order mark
  if text:find "%S" then
    count = count + 1
    if append(text, ("%s:%d: "):format(path, number)) then applied = applied + 1 end
  end
end
print(("%d events: %d applied, %d known already"):format(count, applied, count - applied))

-- 2. Turn the events into rows, as `sediment copy --changelog debezium` does (docs/changelogs.md).

local mirror = check(sediment.mirror {
  source = store, topic = "customer_events", target = store, target_topic = "customers",
  dead_letter = "customer_rejects",
  changelog = "debezium", source_id = "cdc", -- With an id, the target may have other records.
})
check(mirror:wait())
mirror:close()

-- 3. Look rows up by country.

local customers = assert(store:table("customers", {
  format = "json",
  index = { by_country = function(row) return field(row, "country") end },
  snapshot = true, schema = "customers 2",
}))
local found = {}
for id, row in customers:lookup("by_country", "PT") do
  local name, email = field(row, "name") or "-", field(row, "email") or "-"
  found[#found + 1] = ("  %s  %s  %s\n"):format(id, name, email)
end
table.sort(found)
print(("%d customers, %d of them in Portugal:"):format(customers:count(), #found))
print(table.concat(found) .. "table from the " .. customers:stats().origin)
assert(customers:close())
assert(store:close())
