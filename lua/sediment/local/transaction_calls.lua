-- The calls that every transaction makes on its buffer. On LuaJIT the usual cases go through the
-- FFI, because each call of an ordinary C function ends a trace.
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

local add = core.transaction_add

--- `start` returns a table's partition count if it has updated the table and noted its positions.
---@type table<string, function>
local calls = {
  add = function(buffer, topic, key, value, p) return add(topic, key, value, nil, buffer, p) end,
  apply = function(buffer, topic, map) return buffer:apply(topic, map) end,
  clear = function(buffer) buffer:clear() end,
  commit = function(buffer, store) return buffer:commit(core.now(store)) end,
  owns = function(buffer, topic) return buffer:owns(topic) end,
  read = function(buffer, topic, key, except) return buffer:read(topic, key, except) end,
  start = function(buffer, map) return buffer:start(map) end,
}
calls.add_integer = calls.add
if not compiled.ffi then return calls end

local DECLINED, FLUSH_DUE, ANY_PARTITION, DONE = 1000, 100, -1, 0
local Topic = core.topic_metatable

local function bind(name, result, parameters)
  return compiled.bind("transaction_" .. name, result, "void *" .. parameters)
end

local ffi_add = bind("add", "int", ", void *, const char *, int, const char *, int, int")
local ffi_add_integer = bind("add_integer", "int", ", void *, const char *, int, int, int")
local ffi_read = bind("read", "int", ", void *, const char *, int, int")
local ffi_apply, ffi_start = bind("apply", "int", ", void *"), bind("start", "int", ", void *")
local ffi_owns, ffi_commit = bind("owns", "int", ", void *"), bind("commit", "int", "")
local ffi_clear = bind("clear", "void", "")

---@type table<string, function>
local fast = {}

function fast.add(buffer, topic, key, value, p)
  if ffi_add(buffer, topic, key, #key, value, #value, p or ANY_PARTITION) == 0 then return 0 end
  return calls.add(buffer, topic, key, value, p)
end

function fast.add_integer(buffer, topic, key, value, p)
  if ffi_add_integer(buffer, topic, key, #key, value, p or ANY_PARTITION) == 0 then return 0 end
  return calls.add(buffer, topic, key, value, p)
end

function fast.apply(buffer, topic, map)
  local status = map and ffi_apply(buffer, map) or DECLINED
  if status ~= DECLINED then return status end
  return calls.apply(buffer, topic, map)
end

function fast.clear(buffer) ffi_clear(buffer) end

function fast.commit(buffer, store)
  local status = ffi_commit(buffer)
  if status == DECLINED then return calls.commit(buffer, store) end
  if status < 0 then return core.failure(status) end
  if status == FLUSH_DUE then return DONE, true end
  return status, false
end

function fast.owns(buffer, topic)
  local is_topic = type(topic) == "userdata" and getmetatable(topic) == Topic
  return is_topic and ffi_owns(buffer, topic) == 0 or calls.owns(buffer, topic)
end

function fast.read(buffer, topic, key, except)
  if ffi_read(buffer, topic, key, #key, except or ANY_PARTITION) == 0 then return false end
  return calls.read(buffer, topic, key, except)
end

function fast.start(buffer, map)
  local partitions = ffi_start(buffer, map)
  return partitions ~= DECLINED and partitions or nil
end

return fast
