-- --format json: a sequence or an array of objects, each a row or a record from `cat --json`.
local fields = require "sediment.command.produce.fields"
local scanner = require "sediment.command.produce.json_scanner"

local LARGE_OBJECT = 2 ^ 20

local RECORD_MEMBERS = {}
for name in
  ("topic partition offset timestamp key key_base64 value value_base64 headers"):gmatch "%S+"
do
  RECORD_MEMBERS[name] = true
end

local SEXTETS = { [("="):byte()] = 0 }
local DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
for i, digit in DIGITS:gmatch "()(.)" do
  SEXTETS[digit:byte()] = i - 1
end

---@param digits string four of them
---@return string
local function from_base64(digits)
  local a, b, c, d = digits:byte(1, 4)
  local n = ((SEXTETS[a] * 64 + SEXTETS[b]) * 64 + SEXTETS[c]) * 64 + SEXTETS[d]
  return string.char(math.floor(n / 65536), math.floor(n / 256) % 256, n % 256)
end

--- A string's contents, nil for null, and the JSON text of anything else.
---@param sink sediment.sink
---@param raw? string
---@return string?
local function bytes_of(sink, raw)
  if not raw or raw == "null" then return nil end
  if raw:byte() ~= 34 then return scanner.minify(raw) end
  return scanner.unquote(raw) or sink.reject "a string has an unpaired surrogate"
end

---@param names string[]
---@param values string[]
---@return table<string, string>
local function by_name(names, values)
  local members = {}
  for i, name in ipairs(names) do
    members[name] = values[i]
  end
  return members
end

---@param raw string
---@return string[] names
---@return string[] values
local function split(raw)
  local names, values = {}, {}
  scanner.scan(raw, 1, names, values)
  return names, values
end

---@param sink sediment.sink
---@param members table<string, string>
---@param name string
---@return string?
local function member(sink, members, name)
  local encoded = bytes_of(sink, members[name .. "_base64"])
  if not encoded then return bytes_of(sink, members[name]) end
  local padding = #encoded % 4 == 0 and encoded:match "^[%w+/]*(=?=?)$"
  if not padding then sink.reject("%s_base64 is not valid base64", name) end
  return encoded:gsub("....", from_base64):sub(1, -1 - #padding)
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

---@param members table<string, string>
---@return boolean
local function is_record(members)
  for name in pairs(members) do
    if not RECORD_MEMBERS[name] then return false end
  end
  return ((members.key or members.key_base64) and (members.value or members.value_base64)) ~= nil
end

---@param sink sediment.sink
---@param members table<string, string>
local function append_record(sink, members)
  if not is_record(members) then
    sink.reject "unlike the first object, this is not a record in the form of `cat --json`"
  end
  local time = bytes_of(sink, members.timestamp)
  -- With an offset it comes from a log, where any number is in milliseconds.
  local from_log = members.offset and not sink.given.timestamp_unit
  local exact = time and from_log and #time < 16 and time:find "^%-?%d+$" and tonumber(time)
  local key, value = member(sink, members, "key"), member(sink, members, "value")
  sink:append(
    key,
    value,
    exact or time and fields.timestamp(sink, time),
    headers_of(sink, members.headers)
  )
end

--- A field, or with a name such as user.id a field of a nested object.
---@param sink sediment.sink
---@param path string
---@param names string[]
---@param values string[]
---@return string?
local function field(sink, path, names, values)
  local index, problem = fields.find(names, path)
  if index then return bytes_of(sink, values[index]) end
  local outer, inner = path:match "^([^.]+)%.(.+)$"
  index = outer and fields.find(names, outer) or sink.reject("%s", problem)
  if not values[index]:find "^{" then sink.reject("field '%s' is not an object", outer) end
  return field(sink, inner, split(values[index]))
end

---@param sink sediment.sink
---@param raw string
---@param names string[]
---@param values string[]
local function append_row(sink, raw, names, values)
  local given, row = sink.given, {}
  for _, role in ipairs(fields.ROLES) do
    row[role] = given[role] and field(sink, given[role], names, values)
  end
  if not given.value then row.value = scanner.minify(raw) end
  sink:append(
    row.key,
    row.value,
    given.timestamp and fields.timestamp(sink, row.timestamp or "null")
  )
end

---@class sediment.json_stream
---@field source sediment.input
---@field sink sediment.sink
---@field buffer string
---@field at integer

--- The read size doubles with an incomplete object, which keeps scanning it again linear.
---@param stream sediment.json_stream
---@return boolean more
local function refill(stream)
  local rest, limit = stream.buffer:sub(stream.at), stream.sink.row_limit
  if #rest > limit then stream.sink.reject("the object exceeds %d bytes", limit) end
  local chunk = stream.source:read(math.max(1, math.min(#rest, limit - #rest)))
  stream.buffer, stream.at = rest .. (chunk or ""), 1
  return chunk ~= nil
end

---@param stream sediment.json_stream
---@param to integer
local function advance(stream, to)
  local passed = stream.buffer:sub(stream.at, to - 1)
  if passed:find("\n", 1, true) then
    stream.sink.line = stream.sink.line + select(2, passed:gsub("\n", ""))
  end
  stream.at = to
end

---@param stream sediment.json_stream
---@return string character empty at the end
local function peek(stream)
  while true do
    local at, c = scanner.skip_space(stream.buffer, stream.at)
    advance(stream, at)
    if c ~= "" or not refill(stream) then return c end
  end
end

---@param stream sediment.json_stream
---@param at integer
---@param expected string
local function reject(stream, at, expected)
  local found = stream.buffer:sub(at, at + 19):match "^[^\r\n]+"
  found = found and "'" .. found .. "'"
    or at > #stream.buffer and "the end of the input"
    or "a line break"
  stream.sink.reject("invalid JSON: expected %s, found %s", expected, found)
end

---@param stream sediment.json_stream
---@return string raw, string[] names, string[] values
local function read_object(stream)
  while true do
    local names, values = {}, {}
    local ok, result = pcall(scanner.scan, stream.buffer, stream.at, names, values)
    if ok then return stream.buffer:sub(stream.at, result - 1), names, values end
    if type(result) ~= "table" then error(result, 0) end
    if result.at <= #stream.buffer or not refill(stream) then
      reject(stream, result.at, result.expected)
    end
    -- Scanning is slow, so a large object is scanned again only once its end has arrived.
    while #stream.buffer > LARGE_OBJECT and not scanner.is_closed(stream.buffer) do
      if not refill(stream) then break end
    end
  end
end

---@param source sediment.input
---@param sink sediment.sink
return function(source, sink)
  local stream, given = { source = source, sink = sink, buffer = "", at = 1 }, sink.given
  local in_array, records = false, nil
  if given.key or given.value or given.timestamp then records = false end
  sink.line = 1
  for c in peek, stream do
    if c == "" and not in_array then return end
    if c == "{" then
      local raw, names, values = read_object(stream)
      fields.check_utf8(sink, raw)
      if records == nil then records = is_record(by_name(names, values)) end
      if records then
        append_record(sink, by_name(names, values))
      else
        append_row(sink, raw, names, values)
      end
      advance(stream, stream.at + #raw)
    elseif c == "," or c == (in_array and "]" or "[") then
      in_array, stream.at = c == "[" or c == "," and in_array, stream.at + 1
    else
      reject(stream, stream.at, in_array and "an object or ']'" or "an object")
    end
  end
end
