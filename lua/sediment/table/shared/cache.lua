-- A bounded cache of decoded values. An entry is used only for the same record, so it is never
-- stale. Two generations approximate LRU without a list.

-- Added to the size of key and value. A decoded table is much larger than its text.
local ENTRY_BYTES, TABLE_BYTES = 128, 1024

-- The offset alone is ambiguous across partitions, and in a cluster's recreated topic.
local function matches(entry, bytes, offset)
  return entry and entry[1] == bytes and entry[2] == offset
end

---@param decode function
---@param limit integer in bytes
---@return fun(value: string, key: string, partition: integer, offset: integer): any
---@return fun(key: string)|false evict
return function(decode, limit)
  if limit == 0 then return decode, false end
  local young, old, size = {}, {}, 0

  local function get(bytes, key, partition, offset)
    local entry = young[key]
    if matches(entry, bytes, offset) then return entry[3] end
    entry = old[key]
    if not matches(entry, bytes, offset) then
      entry = { bytes, offset, decode(bytes, key, partition, offset) }
    end
    local cost = (type(entry[3]) == "table" and TABLE_BYTES or ENTRY_BYTES) + #key + #bytes
    if size + cost > limit / 2 then young, old, size = {}, young, 0 end
    young[key], size = entry, size + cost
    return entry[3]
  end

  return get, function(key) young[key], old[key] = nil, nil end
end
