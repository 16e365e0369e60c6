-- The calls that every transaction makes on its buffer. On LuaJIT the usual cases go through the
-- FFI, because each call of an ordinary C function ends a trace.
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

local add, methods = core.transaction_add, core.transaction_methods

--- `start`, `get`, `put`, `incr_init` and `incr` return false to decline
--- (csrc/lua/transaction/direct.c).
---@type table<string, function>
local calls = {
  add = function(buffer, topic, key, value, p) return add(topic, key, value, nil, buffer, p) end,
  apply = methods.apply, clear = methods.clear, commit = methods.commit, owns = methods.owns,
  read = methods.read, start = core.transaction_start, get = core.transaction_get,
  put = core.transaction_put, incr = core.transaction_incr, guard = methods.guard,
  incr_init = core.transaction_incr_init,
}
calls.add_integer = calls.add
if not compiled.ffi then return calls end

local usual_options = require("sediment.table.shared.direct_calls").usual_options

local NO_INIT = 0 / 0
local DECLINED, FLUSH_DUE, ANY_PARTITION, DONE = 1000, 100, -1, 0
local ABSENT, NO_SUM, VALUE_BYTES = -1, -0.5, 8192
local Topic = core.topic_metatable

local function bind(name, result, parameters)
  return compiled.bind("transaction_" .. name, result, "void *" .. parameters)
end

local ffi_add = bind("add", "int", ", void *, const char *, int, const char *, int, int")
local ffi_add_integer = bind("add_integer", "int", ", void *, const char *, int, int, int")
local ffi_read = bind("read", "int", ", void *, const char *, int, int")
local ffi_apply = bind("apply", "int", ", void *")
local ffi_owns, ffi_commit = bind("owns", "int", ", void *"), bind("commit", "int", "")
local ffi_clear = bind("clear", "void", "")
local ffi_start = bind("start", "int", ", void *, bool")
local ffi_get = bind("get", "int", ", void *, const char *, int, char *, int")
local ffi_put = bind("put", "int", ", void *, bool, const char *, size_t, const char *, size_t")
local ffi_put_number = bind("put_number", "int", ", void *, bool, const char *, size_t, double")
local ffi_incr = bind("incr", "double", ", void *, bool, const char *, size_t, double, double")

local Bytes, string_at, type = compiled.ffi.typeof "char[?]", compiled.ffi.string, type
local spare -- It is taken while in use, because a finalizer may run a transaction too.

local function is_finite(n) return type(n) == "number" and math.abs(n) < math.huge end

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

fast.guard = bind("guard", "void", "")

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

function fast.start(buffer, map, kv)
  local partitions = ffi_start(buffer, map, kv ~= false)
  return partitions > 0 and partitions
end

function fast.get(buffer, map, key)
  if type(key) ~= "string" then return false end
  local bytes = spare or Bytes(VALUE_BYTES)
  spare = false
  local size = ffi_get(buffer, map, key, #key, bytes, VALUE_BYTES)
  local value = size >= 0 and string_at(bytes, size)
  spare = bytes
  if size == ABSENT then return nil end
  return value
end

function fast.put(buffer, map, kv, key, value)
  if type(key) ~= "string" then return false end
  local kind = type(value)
  if kind == "number" then return ffi_put_number(buffer, map, kv ~= false, key, #key, value) > 0 end
  if kind ~= "string" and kind ~= "nil" then return false end
  return ffi_put(buffer, map, kv ~= false, key, #key, value, value and #value or 0) > 0
end

function fast.incr_init(step, options)
  local ttl_ms, init = usual_options(options)
  if ttl_ms ~= 0 or not is_finite(step) then return false end
  if init == nil then return NO_INIT end
  return is_finite(init) and init
end

function fast.incr(buffer, map, kv, key, step, init)
  local sum = ffi_incr(buffer, map, kv ~= false, key, #key, step, init)
  return sum ~= NO_SUM and sum
end

return fast
