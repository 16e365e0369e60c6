-- Recognizes and reads the records that `cat --json`, `dump --json` and `kcat -J` print.
local core = require "sediment.core"
local fields = require "sediment.command.produce.fields"
local json_members = require "sediment.command.produce.json_members"
local lua_source = require "sediment.base.lua_source"
local text = require "sediment.changelog.text"

local dumps = {}

local bytes_of, by_name, split = text.bytes, json_members.by_name, text.split

local COMMON = "topic partition offset key headers "
local CAT = lua_source.set(COMMON .. "timestamp key_base64 value value_base64")
local KCAT = lua_source.set(
  COMMON .. "tstype ts broker payload key_schema_id value_schema_id key_error payload_error"
)

---@param sink sediment.sink
---@param members table<string, string>
---@param name string
---@return string?
local function member(sink, members, name)
  local encoded = bytes_of(members[name .. "_base64"])
  if not encoded then return bytes_of(members[name]) end
  return core.from_base64(encoded) or sink.reject("%s_base64 is not valid base64", name)
end

---@param sink sediment.sink
---@param raw? string a list of { name, value } objects, or one object
---@return table[]?
local function headers_of(sink, raw)
  if not raw or raw == "null" then return nil end
  if not raw:find "^[[{]" then sink.reject "headers must be a list or an object" end
  local headers, names, values = {}, split(raw)
  for i, value in ipairs(values) do
    local pair = names[i] and { value = value } or by_name(split(value))
    local name = names[i] or member(sink, pair, "name") or member(sink, pair, "key")
    headers[i] = { name or sink.reject("header %d has no name", i), (member(sink, pair, "value")) }
  end
  return headers
end

--- kcat alternates names and values in one list, or maps each name to a list of values.
---@param sink sediment.sink
---@param raw? string
---@return table[]?
local function kcat_headers_of(sink, raw)
  if not raw or not raw:find "^[[{]" then return headers_of(sink, raw) end
  local headers, names, values = {}, split(raw)
  for i, name in ipairs(names) do
    for _, value in ipairs(values[i]:find "^%[" and select(2, split(values[i])) or { values[i] }) do
      headers[#headers + 1] = { name, (bytes_of(value)) }
    end
  end
  for i = 1, names[1] and 0 or #values, 2 do
    if not (values[i]:find '^"' and values[i + 1]) then
      sink.reject "headers must alternate between names and values"
    end
    headers[#headers + 1] = { bytes_of(values[i]), (bytes_of(values[i + 1])) }
  end
  return headers
end

---@param members table<string, string>
---@param known table<string, true>
---@return boolean
local function has_only(members, known)
  for name in pairs(members) do
    if not known[name] then return false end
  end
  return true
end

--- The command that prints such objects, if any.
---@param members table<string, string>
---@return "cat --json"|"kcat -J"|nil
function dumps.origin(members)
  local has_key = members.key or members.key_base64
  if has_key and (members.value or members.value_base64) and has_only(members, CAT) then
    return "cat --json"
  end
  local has_position = members.tstype or members.partition and members.offset
  if has_key and members.payload and has_position and has_only(members, KCAT) then
    return "kcat -J"
  end
end

---@param members table<string, string>
---@return boolean
function dumps.has_key(members) return (members.key or members.key_base64) ~= "null" end

--- The key of the record that an object describes.
---@param sink sediment.sink
---@param members table<string, string>
---@return string?
function dumps.key(sink, members) return member(sink, members, "key") end

--- The value of the record that an object describes.
---@param sink sediment.sink
---@param members table<string, string>
---@return string?
function dumps.value(sink, members)
  local failure = bytes_of(members.key_error or members.payload_error)
  if failure then sink.reject("kcat could not decode this record: %s", failure) end
  return member(sink, members, members.payload and "payload" or "value")
end

---@param sink sediment.sink
---@param members table<string, string>
---@param origin string that of the first object
function dumps.append(sink, members, origin)
  if dumps.origin(members) ~= origin then
    sink.reject("unlike the first object, this is not a record in the form of `%s`", origin)
  end
  if members.key_schema_id or members.value_schema_id then
    sink:warn "kcat has decoded Avro; the records are stored as JSON"
  end
  local is_kcat = origin == "kcat -J"
  local time = bytes_of(members.timestamp or members.ts)
  -- It comes from a log, where any number is in milliseconds and the order decides within
  -- each partition.
  local from_log = is_kcat or members.offset
  local is_plain = from_log and not sink.given.timestamp_unit
  local exact = time and is_plain and #time < 16 and time:find "^%-?%d+$" and tonumber(time)
  if exact then fields.note_milliseconds(sink, exact) end
  local key = member(sink, members, "key")
  local timestamp = exact or time and fields.timestamp(sink, time)
  local headers = (is_kcat and kcat_headers_of or headers_of)(sink, members.headers)
  local value = dumps.value(sink, members)
  sink:append(key, value, timestamp, headers)
  if not (key and timestamp) then return end
  if not from_log then return sink.order:add(key, timestamp) end
  local partition = members.partition or ""
  if #partition > 9 or not partition:find "^%d+$" then return end
  sink.moved_keys:add(tonumber(partition) --[[@as integer]], key, value, timestamp)
end

return dumps
