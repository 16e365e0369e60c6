-- Sets the collector's "pause" or "stepmul", and returns the previous value.
return function(name, value)
  if _VERSION == "Lua 5.5" then return collectgarbage("param", name, value) end
  return collectgarbage("set" .. name, value)
end
