-- Raises a difference between the store and the model. The format string identifies the kind of
-- fault, which shrinking preserves.
return function(format, ...)
  local words = { ... }
  for i = 1, select("#", ...) do words[i] = tostring(words[i]) end
  local unpack = rawget(table, "unpack") or rawget(_G, "unpack")
  error({ kind = format, message = format:format(unpack(words)) }, 0)
end
