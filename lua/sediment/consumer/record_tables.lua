-- Turns records into tables. Lua 5.4 does that fastest in C. LuaJIT does it in compiled Lua, which
-- reads a record buffer through the FFI.
local core = require "sediment.core"
local compiled = require "sediment.topic.compiled"

local record_tables = {
  --- fill(f, ...) calls `f`, which is core.fill (csrc/lua/bulk/poll.c).
  fill = function(f, ...) return f(...) end,
  --- See buffer:call in csrc/lua/bulk/buffer.c.
  call = function(buffer, ...) return buffer:call(...) end,
}

---@type fun(buffer: any, list: table[], topic: string, p: integer)
local add_tables = function(buffer, ...) buffer:list(...) end

local KEPT_BYTES = 1024 * 1024
local spare -- Taken while in use, because a finalizer may poll too.

local function move_to_list(buffer, list, topic, p, count, bytes, ...)
  if count then add_tables(buffer, list, topic, p) end
  if count and bytes <= KEPT_BYTES then buffer:clear() else buffer:free() end
  spare = buffer
  return count, bytes, ...
end

--- Like `fill`, for an `f` that only fills record buffers.
function record_tables.fill_buffered(f, source, list, room, bytes_left, topic, p)
  if type(list) ~= "table" then return f(source, list, room, bytes_left, topic, p) end
  local buffer = spare or core.buffer()
  spare = nil
  return move_to_list(buffer, list, topic, p, f(source, buffer, room, bytes_left, topic, p))
end

local function call_each_until(cursor, is_over, buffer, last, f, state, topic, p)
  repeat
    f(buffer:record(cursor.at, topic, p), state)
    cursor.at = cursor.at + 1
  until cursor.at > last or is_over()
end

--- Like `call`, for a function that may yield. It asks `is_over` after each record.
function record_tables.call_until(is_over, buffer, first, last, handler, ...)
  local cursor = { at = first }
  local _, failure = xpcall(call_each_until, handler, cursor, is_over, buffer, last, ...)
  return cursor.at, failure
end

local ffi = compiled.ffi
if not ffi then return record_tables end

-- sdml_buffer
local View = ffi.typeof [[struct {
  const char *class_name;
  struct {
    int64_t offset, timestamp;
    size_t position;
    int32_t key_size, value_size, header_count, headers_size;
  } *records;
  size_t count, capacity;
  const char *bytes;
} *]]

local caught_signal = compiled.bind("caught_signal", "int", "void")
local string_at, tonumber = ffi.string, tonumber

---@param buffer any
---@param view any
---@param index integer
---@param topic string
---@param p integer
---@return table
local function record_at(buffer, view, index, topic, p)
  local entry = view.records[index - 1]
  if entry.header_count > 0 then return buffer:record(index, topic, p) end
  local at, key, value = view.bytes + entry.position, nil, nil
  if entry.key_size >= 0 then key, at = string_at(at, entry.key_size), at + entry.key_size end
  if entry.value_size >= 0 then value = string_at(at, entry.value_size) end
  return {
    topic = topic, partition = p, offset = tonumber(entry.offset), key = key, value = value,
    timestamp = tonumber(entry.timestamp),
  }
end

function add_tables(buffer, list, topic, p)
  local view, length = ffi.cast(View, buffer), #list
  for i = 1, #buffer do list[length + i] = record_at(buffer, view, i, topic, p) end
end

record_tables.fill = record_tables.fill_buffered

---@param cursor { at: integer }
local function call_each(cursor, buffer, last, f, state, topic, p)
  local view = ffi.cast(View, buffer)
  for i = cursor.at, last do
    if caught_signal() ~= 0 then return end
    f(record_at(buffer, view, i, topic, p), state)
    cursor.at = i + 1
  end
end

function record_tables.call(buffer, first, last, handler, ...)
  local cursor = { at = first }
  local _, failure = xpcall(call_each, handler, cursor, buffer, last, ...)
  return cursor.at, failure
end

return record_tables
