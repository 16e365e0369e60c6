-- Change data capture: the change events of a database table, as Debezium writes them, become that table again, with an index.
--     lua examples/cdc.lua STORE [EVENTS [LINES]]
--
-- EVENTS is what a connector sends, a line an event: {"key": {...}, "value": {before, after, op, source} or null}; see data/customers.md.
-- Run it again and it goes on: what it has had already is recognised. With LINES it stops after so many, as if it had been killed there.
-- Decimals and dates stay as Debezium encodes them; `sediment copy --changelog debezium` converts them.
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

-- A connector that restarts sends some events again. PostgreSQL's log sequence numbers (LSNs) ascend
-- only within one row, so each record has its LSN in a header, and each key is checked by itself.
local lsns, is_from_snapshot, deleted = {}, {}, {}
for _, key, _, _, headers in topic:records() do
  local named = {}
  for _, header in ipairs(headers) do named[header[1]] = header[2] end
  lsns[key], is_from_snapshot[key] = tonumber(named.lsn), named.snapshot ~= nil
  if named.deleted then deleted = { lsn = lsns[key], row = cjson.decode(named.deleted) } end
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

-- lua-cjson keeps 14 digits, so longer numbers, such as bigint ids, become strings.
local function quote_long_numbers(json)
  local function quote(number)
    return number:find "^%-?%d" and #number > 14 and '"' .. number .. '"' or nil
  end
  json = json:gsub("\\.", { ['\\"'] = "\\u0022", ["\\\\"] = "\\u005c" })
  return (json:gsub('([^"]*)("?[^"]*"?)', function(outside, text)
    return outside:gsub("[%w.+-]+", quote) .. text
  end))
end

-- Returns the key, the change and its LSN. A tombstone has only a key, and a truncation has none.
local function parse(line, where)
  local ok, event = pcall(cjson.decode, line)
  if not ok then stop(where .. ": expected one JSON object per line in UTF-8: " .. event) end
  event = cjson.decode(quote_long_numbers(line))
  local id, change = field(unwrap(field(event, "key")), "id"), unwrap(field(event, "value"))
  if type(id) == "number" and id % 1 == 0 then id = ("%.0f"):format(id) end
  if type(id) ~= "string" and field(change, "op") ~= "t" then stop(where .. ": key.id must be a string or an integer") end
  if change == cjson.null then return id end
  local lsn = tonumber(field(field(change, "source"), "lsn") or "")
  if not lsn or lsn % 1 ~= 0 then stop(where .. ": value must be null or have an integer source.lsn") end
  if change.op ~= "d" and change.after ~= cjson.null and type(change.after) ~= "table" then
    stop(where .. ": value.after must be an object or null")
  end
  return id, change, lsn
end

local function write(key, change, lsn)
  lsns[key], is_from_snapshot[key] = lsn, field(change, "op") == "r"
  local options = { headers = { lsn = lsn, snapshot = is_from_snapshot[key] and "true" or nil } }
  -- The next run needs the deleted row if this one stops within a change of the primary key.
  if deleted.lsn == lsn and deleted.row and field(change, "op") ~= "c" then options.headers.deleted = cjson.encode(deleted.row) end
  if change then assert(customers:put(key, cjson.encode(change), options)) else assert(customers:delete(key, options)) end
  return true
end

-- An update leaves out large values that it does not change. A change of the primary key is a
-- deletion and an insertion with the same LSN, so the deleted row has them then.
local PLACEHOLDERS = { __debezium_unavailable_value = true, ["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="] = true }

local function complete(key, change, lsn, where)
  local old = deleted.lsn == lsn and deleted.row or customers:get(key) or {}
  for column, cell in pairs(type(change.after) == "table" and change.after or {}) do
    if PLACEHOLDERS[cell] then
      change.after[column] = old[column] or stop(where .. ": no earlier value of " .. column .. "; set REPLICA IDENTITY FULL")
    end
  end
end

local function truncate(lsn)
  local is_new = false
  for key, its_lsn in pairs(lsns) do
    if its_lsn < lsn and customers:get(key) then is_new = write(key, nil, lsn) end
  end
  return is_new
end

local was_new = {}                        -- by key: whether the deletion before a tombstone was

-- Returns whether the event was new.
local function apply(where, key, change, lsn)
  if not change then
    -- Compaction can leave a tombstone without its deletion, and so without an LSN.
    local is_new = was_new[key]
    was_new[key] = nil
    return is_new ~= false and write(key, nil, is_new and lsns[key] or 0)
  end
  if change.op == "t" then return truncate(lsn) end
  -- A transaction that commits after the snapshot may have begun before it, with a lower LSN.
  local is_new = lsn > (lsns[key] or -1) or is_from_snapshot[key] and change.op ~= "r"
  if change.op == "d" then was_new[key] = is_new else was_new[key] = nil end
  if change.op == "d" and is_new then deleted = { lsn = lsn, row = customers:get(key) } end
  if is_new then complete(key, change, lsn, where) end
  return is_new and write(key, change, lsn)
end

local applied, known = 0, 0
local file, message = io.open(events, "rb")
if not file then stop(message) end
local read = 0
for line in file:lines() do
  read = read + 1
  if read > lines then break end
  local text = line:gsub("^\239\187\191", "")   -- byte order mark
  local where = events .. ":" .. read
  if text:find "%S" then
    if apply(where, parse(text, where)) then applied = applied + 1 else known = known + 1 end
  end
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
