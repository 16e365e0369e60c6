-- Iterates over the keys of a shared table without holding on to a file.
--
-- Keys have the same order in all files of a topic (csrc/table/hash_table.h), so the iteration
-- continues in whichever is current. It lists a few keys at a time, and looks each one up when its
-- turn comes.
local errors = require "sediment.base.errors"
local ordered = require "sediment.table.shared.ordered"
local range = require "sediment.table.shared.range"

local REPAIRS = 10

local function lacks_file(tbl) return tbl.source ~= tbl.map and not tbl.source.base end

-- The keys that an overlay has in private memory, from that place in the order on.
local function private_keys(tbl, from, prefix, skipped)
  local keys = {}
  if tbl.source == tbl.map then return keys end
  for key in pairs(tbl.source.records) do
    local is_ahead = from == 0 or tbl.map:order(key) >= from
    local is_wanted = not skipped[key] and key:sub(1, #prefix) == prefix
    if is_ahead and is_wanted then keys[#keys + 1] = key end
  end
  return keys
end

---@return string[] keys
---@return integer count
---@return integer? from where to continue
local function next_keys(tbl, from, prefix, skipped, keys)
  for _ = 1, REPAIRS do
    local source = tbl.source
    if source and lacks_file(tbl) then
      keys = private_keys(tbl, from, prefix, skipped)
      return keys, #keys, nil
    end
    local following, count = false, 0
    if source then following, count = tbl.map:keys(from, prefix, keys) end
    if following ~= false then return keys, count, following end
    errors.must(tbl.catch_up(tbl))
  end
  errors.fail("corrupt", "the table " .. tbl.name .. " is corrupt after each rebuild")
  return keys, 0, nil
end

---@param tbl table
---@param prefix string
---@param get fun(tbl: table, key: string): any
---@return (fun(): string?, any), sediment.table.walk?
return function(tbl, prefix, get)
  if not tbl.source then errors.must(tbl.catch_up(tbl)) end
  if range.is_indexed(tbl) then return ordered.iterator(tbl, { prefix = prefix }) end
  local keys, visited = private_keys(tbl, 0, prefix, {}), {}
  local i, count, is_private = 0, #keys, true
  ---@type integer?
  local from -- where the file's next keys begin
  if not lacks_file(tbl) then from = 0 end
  return function()
    while not tbl.closed and (i < count or from) do
      i = i + 1
      local key = keys[i]
      if i > count then
        i, is_private = 0, false
        keys, count, from = next_keys(tbl, from, prefix, visited, keys)
      elseif not visited[key] then
        if is_private then visited[key] = true end
        local value = get(tbl, key)
        if value ~= nil then return key, value end
      end
    end
    if i < count or from then error("use after close: the table is closed", 2) end
    return nil
  end
end
