-- The C calls of the short paths of put, add and incr (csrc/lua/table/direct.c). They take
-- unchecked arguments. LuaJIT passes the most common ones through its FFI, which ends no trace.
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

local ffi, failure = compiled.ffi, core.failure
local table_incr = core.table_incr
if not ffi then return { put = core.table_put, add = core.table_add, incr = table_incr } end

local access = require "sediment.table.rules.access"

local calls = {}

local WRITE = "void *, bool, const char *, int, const char *, int, double, void *"
local incr = compiled.bind("map_incr", "int",
  "void *, bool, const char *, int, double, double, double, void *")
-- sdml_written. Read it before any branch: leaving a trace can run a finalizer that writes too.
local out = ffi.new "struct { double offset, sum; int partition, partitions, status; }"
local NO_INIT = 0 / 0
local USE_BINDING = 2

local HUGE, getmetatable, next, type = math.huge, getmetatable, next, type

-- Returns the ttl in milliseconds or 0, and `init`; or nil if the options have anything else. A
-- loop would split the trace.
local function usual_options(options)
  if type(options) == "nil" then return 0 end
  if type(options) ~= "table" or getmetatable(options) ~= nil then return nil end
  local ttl, init, name = options.ttl, options.init, next(options)
  if ttl then name = next(options, name) end
  if init then name = next(options, name) end
  if type(name) ~= "nil" then return nil end
  if not ttl then return 0, init end
  return (access.parse_ttl(ttl)), init
end

calls.usual_options = usual_options

--- Returns a function like `ordinary`, which is core.table_put or core.table_add.
---@return fun(map: any, is_kv: boolean, key: any, value: any, options: any): ...
local function new_write(ordinary, through_ffi)
  return function(map, is_kv, key, value, options)
    if type(map) ~= "userdata" then return false end
    local ms, init = usual_options(options)
    if not ms or init or type(key) ~= "string" or type(value) ~= "string" then
      return ordinary(map, is_kv, key, value, options)
    end
    local rc = through_ffi(map, is_kv, key, #key, value, #value, ms, out)
    local offset, p, partitions, status = out.offset, out.partition, out.partitions, out.status
    if rc == 1 then return offset, p, partitions, status, ms > 0 and ms or HUGE end
    if rc < 0 then return failure(rc) end
    if rc ~= USE_BINDING then return false end
    return ordinary(map, is_kv, key, value, options)
  end
end

calls.put = new_write(core.table_put, compiled.bind("map_put", "int", WRITE))
calls.add = new_write(core.table_add, compiled.bind("map_add", "int", WRITE))

--- As core.table_incr.
---@return any ...
function calls.incr(map, is_kv, key, step, options)
  if type(map) ~= "userdata" then return false end
  local ms, init = usual_options(options)
  local has_numbers = type(step) == "number" and type(init or 0) == "number" and init == init
  if not (ms and has_numbers) or type(key) ~= "string" then
    return table_incr(map, is_kv, key, step, options)
  end
  local rc = incr(map, is_kv, key, #key, step, init or NO_INIT, ms, out)
  local offset, p, partitions, status = out.offset, out.partition, out.partitions, out.status
  local sum = out.sum
  if rc == 1 then
    local life_ms = ms > 0 and ms or HUGE
    return offset, p, partitions, status, init and life_ms or 0, sum
  end
  if rc < 0 then return failure(rc) end
  if rc ~= USE_BINDING then return false end
  return table_incr(map, is_kv, key, step, options)
end

return calls
