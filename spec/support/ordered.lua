-- What the specs of ordered tables share: a sorted model of `range`.
local ordered = {}

--- The keys of an iteration, with blanks between.
function ordered.keys(iterator)
  local keys = {}
  for key in iterator do keys[#keys + 1] = key end
  return table.concat(keys, " ")
end

--- The keys of a Lua table in byte order, which is that of `<` in the C locale.
function ordered.sorted(values)
  local keys = {}
  for key in pairs(values) do keys[#keys + 1] = key end
  table.sort(keys)
  return keys
end

--- The keys of a sorted list that `range` returns with those options.
function ordered.select(sorted, o)
  local keys = {}
  for i = 1, #sorted do
    local key = sorted[o.reverse and #sorted + 1 - i or i]
    local is_ahead = not o.after or (key ~= o.after and (key > o.after) == not o.reverse)
    local is_within = (not o.from or key >= o.from) and (not o.to or key < o.to)
    local has_prefix = not o.prefix or key:sub(1, #o.prefix) == o.prefix
    if #keys == o.limit then break end
    if is_ahead and is_within and has_prefix then keys[#keys + 1] = key end
  end
  return keys
end

--- Raises unless `range` returns those keys with their values.
function ordered.check(state, options, keys, values)
  local count = 0
  for key, value in state:range(options) do
    count = count + 1
    if key ~= keys[count] or value ~= values[key] then
      error(("key %d is %q with %q, not %q"):format(count, key, value, tostring(keys[count])), 2)
    end
  end
  if count ~= #keys then error(("%d keys instead of %d"):format(count, #keys), 2) end
end

return ordered
