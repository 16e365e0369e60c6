-- A script's own library is an empty proxy, in which the functions that ignore metamethods would
-- find nothing. The script gets versions of those that use the proxy's metamethods.
local raw_access = {}

local rawequal = rawequal

-- By name: given the program's function and the proxy, each returns the script's function.
local WRAPPERS = {}

function WRAPPERS.next(original, proxy)
  local next_field = getmetatable(proxy).__pairs(proxy)
  return function(object, previous)
    if rawequal(object, proxy) then return next_field(proxy, previous) end
    return original(object, previous)
  end
end

function WRAPPERS.rawget(original, proxy)
  return function(object, name)
    if rawequal(object, proxy) then return proxy[name] end
    return original(object, name)
  end
end

function WRAPPERS.rawset(original, proxy)
  return function(object, name, value)
    if not rawequal(object, proxy) then return original(object, name, value) end
    proxy[name] = value
    return proxy
  end
end

if _VERSION == "Lua 5.1" then -- LuaJIT usually ignores __pairs.
  function WRAPPERS.pairs(original, proxy)
    return function(object)
      if rawequal(object, proxy) then return getmetatable(proxy).__pairs(proxy) end
      return original(object)
    end
  end
end

raw_access.NAMES = {}
for name in pairs(WRAPPERS) do table.insert(raw_access.NAMES, name) end

--- Wraps each of those functions when the script reads its global. The program or the script may
--- replace one at any time, as lua-compat53 does.
---@param env table the script's globals, which forward to the program's
---@param proxy table with a metamethod `__pairs`
function raw_access.forward(env, proxy)
  local globals, wrapped, wrappers = _G, {}, {}
  getmetatable(env).__index = function(_, name)
    local value = globals[name]
    if not WRAPPERS[name] or type(value) ~= "function" then return value end
    if wrapped[name] ~= value then
      wrapped[name], wrappers[name] = value, WRAPPERS[name](value, proxy)
    end
    return wrappers[name]
  end
end

return raw_access
