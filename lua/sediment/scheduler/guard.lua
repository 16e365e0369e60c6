-- For a host that preempts Lua with a count hook. The library assumes that other coroutines run
-- only where it yields, so the program gets proxies, whose calls run with the hook suspended.
--
-- The host sets its hook again whenever it resumes a coroutine. Whatever may have yielded, a wait
-- or a callback, is therefore followed by core.unhook.
local check = require "sediment.base.check"
local core = require "sediment.core"

local guard = {}

-- Each call restarts the hook's count, so a loop of calls would otherwise never be preempted.
local CALLS_PER_SLICE = 256

-- The position of the options.
local TAKES_CALLBACKS = { table = 2, kv = 2, consumer = 1, job = 1, append_async = 3 }
local TARGET = {}

local calls, proxy_classes = 0, {}
local new_proxy

local function guard_result(name, result)
  if type(result) == "function" then
    return function(...) return guard.call(name, result, ...) end
  end
  local class = type(result) == "table" and getmetatable(result)
  local kind = type(class) == "table" and rawget(class, "__name")
  return type(kind) == "string" and kind:find "^sediment%." and new_proxy(class, result) or result
end

local function returned(name, is_guarded, ok, ...)
  if not ok then check.raise_to(2, name, 0, (...)) end
  if is_guarded and ... then return guard_result(name, (...)), select(2, ...) end
  return ...
end

local function protected_call(f, ...)
  calls = (calls + 1) % CALLS_PER_SLICE
  return core.pcall_unhooked(calls == 0, f, ...)
end

local function target_of(value) return type(value) == "table" and rawget(value, TARGET) or value end

guard.target_of = target_of

--- Calls `f` without preemption. An object or iterator that it returns is guarded in turn.
---@param name string for error messages
---@param f function
---@return ...
function guard.call(name, f, ...)
  return returned(name, name ~= "get" and name ~= "entry", protected_call(f, ...))
end

local function resumed(ok, ...)
  core.unhook()
  if not ok then error(..., 0) end
  return ...
end

local function guard_callbacks(options)
  if type(options) ~= "table" then return options end
  local copy = {}
  for name, value in pairs(options) do
    if type(value) == "function" then
      copy[name] = function(...) return resumed(pcall(value, ...)) end
    else
      copy[name] = name == "index" and guard_callbacks(value) or value
    end
  end
  return copy
end

-- The function of a transaction gets a guarded `tx`. That of queue:work may yield too.
local function first_argument(name, f)
  if name ~= "transaction" and name ~= "work" or type(f) ~= "function" then return target_of(f) end
  return function(tx) return resumed(pcall(f, guard_result(name, tx))) end
end

local function new_method(class, name)
  local position = TAKES_CALLBACKS[name]
  return function(self, ...)
    local target = target_of(self)
    local f = getmetatable(target) == class and target[name] or class[name]
    if select("#", ...) == 0 then return guard.call(name, f, target) end
    if not position then
      return guard.call(name, f, target, first_argument(name, (...)), select(2, ...))
    end
    local arguments = table.pack(...)
    arguments[position] = guard_callbacks(arguments[position])
    return guard.call(name, f, target, table.unpack(arguments, 1, arguments.n))
  end
end

local function new_proxy_class(class)
  local methods = {}
  for name, f in pairs(class) do
    if type(f) == "function" then methods[name] = new_method(class, name) end
  end
  return {
    __name = class.__name, __tostring = methods.__tostring, __close = methods.__close,
    __pairs = methods.__pairs, __newindex = methods.__newindex,
    __index = function(self, name) return methods[name] or self[TARGET][name] end,
  }
end

function new_proxy(class, target)
  proxy_classes[class] = proxy_classes[class] or new_proxy_class(class)
  return setmetatable({ [TARGET] = target }, proxy_classes[class])
end

return guard
