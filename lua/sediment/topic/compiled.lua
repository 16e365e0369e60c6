-- Appending and iterating through LuaJIT's FFI. A call to an ordinary C function ends a trace, but
-- an FFI call is compiled into it.
--
-- Unusual arguments and all failures go to the ordinary functions by tail calls, so that results
-- and error positions are the same on every Lua.
local core = require "sediment.core"
local watched_writes = require "sediment.base.watched_writes"

local compiled = {}

local jit = rawget(_G, "jit")
local has_ffi, ffi = false, nil
-- In the interpreter, FFI calls are slower than ordinary ones.
if jit and jit.status() then has_ffi, ffi = pcall(require, "ffi") end

local getmetatable, type = getmetatable, type

--- LuaJIT's FFI library, or nil if it is missing or the compiler is off.
---@type any
compiled.ffi = has_ffi and ffi or nil

--- Returns a function of the C module. Taking its address from the module avoids a library search,
--- exported symbols and global FFI declarations.
---@param name string a key of core.addresses
---@param result string C type
---@param parameters string C types
---@return function
function compiled.bind(name, result, parameters)
  return compiled.ffi.cast(("%s (**)(%s)"):format(result, parameters), core.addresses[name])[0]
end

--- The faster string.format for %s, %x, %d and %0Nd. LuaJIT compiles its own.
---@type fun(pattern: string, ...: string|number): string
compiled.format = jit and string.format or core.format

local DECLINED = -0.5

local function new_append()
  local plain, failure, Topic = core.topic.append, core.failure, core.topic_metatable
  local append = compiled.bind("append", "double",
    "void *, const char *, int, const char *, int, int *")
  local partition = compiled.ffi.new "int[1]"

  local function fail(topic, ...)
    return watched_writes.note(core.life(topic), "append", topic, ...)
  end

  return function(self, key, value, options)
    if type(options) == "nil" and type(self) == "userdata" and getmetatable(self) == Topic then
      -- Compares types, because a NULL pointer equals nil.
      local key_size = type(key) == "string" and #key or type(key) == "nil" and -1
      local value_size = type(value) == "string" and #value or type(value) == "nil" and -1
      if key_size and value_size then
        local offset = append(self, key, key_size, value, value_size, partition)
        local p = partition[0] -- Leaving the trace below can run a finalizer that appends too.
        if offset >= 0 then return offset, p end
        if offset ~= DECLINED then return fail(self, failure(offset)) end
      end
    end
    return plain(self, key, value, options)
  end
end

--- A pointer to the start of sdml_reader.
---@type any
compiled.Reader = compiled.ffi and compiled.ffi.typeof [[struct {
  const char *class_name;
  int64_t offset, timestamp;
  const char *key, *value, *headers;
  int32_t key_size, value_size, header_count, headers_size;
  bool busy;
} *]]

local function new_iterator_wrapper()
  local cast, string_at = compiled.ffi.cast, compiled.ffi.string
  local step = compiled.bind("step", "int", "void *")
  local View, tonumber = compiled.Reader, tonumber

  local function wrap(reader)
    local view, plain = cast(View, reader), reader.iterate
    return function()
      if step(view) == 0 then return plain(reader) end
      local key, value
      if view.key_size >= 0 then key = string_at(view.key, view.key_size) end
      if view.value_size >= 0 then value = string_at(view.value, view.value_size) end
      local offset, timestamp = tonumber(view.offset), tonumber(view.timestamp)
      view.busy = false
      return offset, key, value, timestamp, nil
    end
  end
  jit.off(wrap) -- Creating a closure cannot be compiled; the closure itself can.
  return wrap
end

--- Without the FFI, these are nil.
compiled.append = compiled.ffi and new_append()
compiled.wrap_iterator = compiled.ffi and new_iterator_wrapper()

return compiled
