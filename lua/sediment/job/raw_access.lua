-- A script's own library is an empty proxy, in which the functions that ignore metamethods would
-- find nothing. The script gets versions of those that use the proxy's metamethods.
local raw_access = {}

-- The program may replace these globals at any time, as lua-compat53 does.
local globals = _G

---@param env table the script's globals
---@param proxy table with a metamethod `__pairs`
function raw_access.forward(env, proxy)
  local all_fields = getmetatable(proxy).__pairs
  local next_field = all_fields(proxy)

  rawset(env, "next", function(object, previous)
    if rawequal(object, proxy) then return next_field(proxy, previous) end
    return globals.next(object, previous)
  end)

  rawset(env, "rawget", function(object, name)
    if rawequal(object, proxy) then return proxy[name] end
    return globals.rawget(object, name)
  end)

  rawset(env, "rawset", function(object, name, value)
    if not rawequal(object, proxy) then return globals.rawset(object, name, value) end
    proxy[name] = value
    return proxy
  end)

  if _VERSION ~= "Lua 5.1" then return end
  rawset(env, "pairs", function(object) -- LuaJIT usually ignores __pairs.
    if rawequal(object, proxy) then return all_fields(proxy) end
    return globals.pairs(object)
  end)
end

return raw_access
