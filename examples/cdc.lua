-- Change data capture: the change events of a database table, as Debezium writes them, become that table again, with an index.
--     lua examples/cdc.lua STORE [EVENTS [LINES]]
--
-- EVENTS is what a connector sends, a line an event: {"key": {...}, "value": {before, after, op, source} or null}; see data/customers.md.
-- Run it again and it goes on: what it has had already is recognised. With LINES it stops after so many, as if it had been killed there.
-- Needs lua-cjson (Debian: lua-cjson; LuaRocks: lua-cjson).
local sediment = require "sediment"
local cjson = require "cjson"
cjson.decode_invalid_numbers(false)       -- NaN and Infinity could not be encoded again.

local path = arg[1]
local events = arg[2] or arg[0]:gsub("[^/]*$", "") .. "data/customers.ndjson"
local lines = tonumber(arg[3]) or math.huge
if not path then
  io.stderr:write "usage: lua examples/cdc.lua STORE [EVENTS [LINES]]\n"
  os.exit(2)
end

local store = assert(sediment.open(path))
local topic = assert(store:topic("customers", { cleanup_policy = "compact", delete_retention_ms = "7d" }))

-- The row that an event leaves: none, for an update without one and for a deletion. Columns that a row does not have yet read as nil.
local function row_of(value)
  local row = cjson.decode(value).after
  if type(row) ~= "table" then return nil end
  for column, cell in pairs(row) do
    if cell == cjson.null then row[column] = nil end
  end
  return row
end

local customers = assert(store:table("customers", {
  decode = row_of,
  index = { by_country = function(row) return row.country end },
  snapshot = true, schema = "customers 1",
}))

-- A connector that restarts begins a little before where it was: its events have the source's log sequence number, and come in its order.
-- What is not above the last one that the topic has is there already. The topic's last record is never compacted away, so it knows.
local function last_lsn()
  local last = 0
  for _, _, _, _, headers in topic:records { from = math.max(topic:earliest(), topic:latest() - 1) } do last = tonumber(headers[1][2]) end
  return last
end

local function stop(message)
  io.stderr:write(message, "\n")
  customers:close()
  store:close()
  os.exit(1)
end

local function field(object, name) return type(object) == "table" and object[name] or nil end

-- Kafka Connect wraps keys and values in a payload unless schemas.enable is false.
local function unwrap(object) return field(object, "payload") or object end

-- Returns the key, the change and its log sequence number; of a tombstone only the key.
local function parse(line, where)
  local ok, event = pcall(cjson.decode, line)
  if not ok then stop(where .. ": expected one JSON object per line in UTF-8: " .. event) end
  local id, change = field(unwrap(field(event, "key")), "id"), unwrap(field(event, "value"))
  if type(id) == "number" and id % 1 == 0 and math.abs(id) < 2 ^ 53 then id = ("%.0f"):format(id) end
  if type(id) ~= "string" then stop(where .. ": key.id must be a string or an integer below 2^53") end
  if change == cjson.null then return id end
  local lsn = tonumber(field(field(change, "source"), "lsn") or "")
  if not lsn or lsn % 1 ~= 0 then stop(where .. ": value must be null or have an integer source.lsn") end
  if change.op ~= "d" and change.after ~= cjson.null and type(change.after) ~= "table" then
    stop(where .. ": value.after must be an object or null")
  end
  return id, change, lsn
end

local applied, known, last = 0, 0, last_lsn()
local lsn = 0                             -- of a tombstone: that of the deletion before it, plus one

local function apply(key, change, change_lsn)
  lsn = change_lsn or lsn + 1
  -- The rows of an initial snapshot can share one log sequence number.
  local is_new = lsn > last or lsn == last and change and change.op == "r" and not customers:get(key)
  if not is_new then known = known + 1
  else
    local headers, value = { lsn = lsn }, change and cjson.encode(change)
    if value then assert(customers:put(key, value, { headers = headers })) else assert(customers:delete(key, { headers = headers })) end
    applied, last = applied + 1, lsn
  end
end

local file, message = io.open(events, "rb")
if not file then stop(message) end
local read = 0
for line in file:lines() do
  read = read + 1
  if read > lines then break end
  local text = line:gsub("^\239\187\191", "")   -- byte order mark
  if text:find "%S" then apply(parse(text, events .. ":" .. read)) end
end
file:close()

print(("%d events: %d applied, %d known already"):format(applied + known, applied, known))
print(("%d customers, %d of them in Portugal:"):format(customers:count(), customers:count("by_country", "PT")))
local found = {}
for id, row in customers:lookup("by_country", "PT") do found[#found + 1] = ("%s  %s  %s"):format(id, row.name or "-", row.email or "-") end
table.sort(found)
for _, text in ipairs(found) do print("  " .. text) end
local stats = customers:stats()
print("table from the " .. stats.origin .. (stats.note and " (" .. stats.note .. ")" or ""))
assert(customers:close())
assert(store:close())
