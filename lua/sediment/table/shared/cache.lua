-- A bounded cache of decoded values. An entry is used only for the same bytes, so it is never
-- stale. Two generations approximate LRU without a list.
local ENTRY_BYTES = 128

---@param decode function
---@param limit integer bytes of keys and encoded values
---@return fun(value: string, key: string, partition: integer, offset: integer): any
return function(decode, limit)
  if limit == 0 then return decode end
  local young, old, size = {}, {}, 0
  return function(bytes, key, partition, offset)
    local entry = young[key]
    if entry and entry[1] == bytes then return entry[2] end
    entry = old[key]
    if not (entry and entry[1] == bytes) then
      entry = { bytes, decode(bytes, key, partition, offset) }
    end
    local cost = ENTRY_BYTES + #key + #bytes
    if size + cost > limit / 2 then young, old, size = {}, young, 0 end
    young[key], size = entry, size + cost
    return entry[2]
  end
end
