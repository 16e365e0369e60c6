-- Finds the first or the last row of an input whose key begins with some parts of a tuple. This is
-- what `view:first` and `view:last` return.
local less = require("sediment.table.shared.sorted_keys").less
local tuple = require "sediment.format.tuple"

local edges = {}

---@alias sediment.view.edge "first"|"last"

--- The keys that were found in an input's present snapshot. Input:use_snapshot drops this cache. An
--- entry without `key` means that no row has the prefix.
---@class sediment.view.edge_cache
---@field first table<string, { key?: string }> by prefix
---@field last table<string, { key?: string }>
---@field changed table<string, table<string, true>> by prefix: the keys whose rows may differ
--- between the snapshot and the input's current table

-- Returns the table's first or last key with that prefix. If the input has a snapshot, `input:read`
-- reads from it, so this skips the keys that the snapshot lacks.
local function find_in_table(input, prefix, edge)
  for key in input.kv:range { prefix = prefix, reverse = edge == "last" } do
    if input:read(key) then return key end
  end
end

local function add_changed_keys(input, changed)
  for _, key in ipairs(input.snapshot:take_changed_keys()) do
    for _, prefix in ipairs(tuple.prefixes(key)) do
      changed[prefix] = changed[prefix] or {}
      changed[prefix][key] = true
    end
  end
end

local function is_further_out(key, other, edge)
  if not other then return true end
  if edge == "first" then return less(key, other) end
  return not less(key, other)
end

-- A snapshot cannot be read in order. So this finds the first or last key in the table, and
-- compares it with each key whose row may differ between the snapshot and the table.
local function find_in_snapshot(input, prefix, edge)
  input.edge_cache = input.edge_cache or { first = {}, last = {}, changed = {} }
  local cache = input.edge_cache
  if cache[edge][prefix] then return cache[edge][prefix].key end

  local best = find_in_table(input, prefix, edge)
  -- Another writer may delete a key during that search, although the snapshot still has it. So the
  -- changed keys are listed afterwards.
  add_changed_keys(input, cache.changed)
  for key in pairs(cache.changed[prefix] or {}) do
    if is_further_out(key, best, edge) and input:read(key) then best = key end
  end
  cache[edge][prefix] = { key = best }
  return best
end

--- Returns the text of the row, or nil if no key has that prefix.
---@param input sediment.view.input
---@param prefix string
---@param edge sediment.view.edge
---@return string?
function edges.read(input, prefix, edge)
  local find = input.snapshot and find_in_snapshot or find_in_table
  local key = find(input, prefix, edge)
  return key and input:read(key)
end

return edges
