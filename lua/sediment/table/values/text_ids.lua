-- Warns when a read of a tuple finds nothing because it has passed a number as text, such as the id
-- "7" from a URL. The read is repeated with numbers, and only a key that this finds is reported.
local ordered = require "sediment.table.shared.ordered"
local range = require "sediment.table.shared.range"
local tuple = require "sediment.format.tuple"
local warnings = require "sediment.table.rules.warnings"

local text_ids = {}

local WARNING = 'a read found nothing, because it passed text such as "7" for a part of the key '
  .. "that is a number; convert the text with tonumber"
local BOUNDS = { "prefix", "from", "to", "after" }
-- Any of the parts may rightly be text, so each one doubles the combinations to try.
local POSITIONS_MAX = 6

--- The positions at which a key has a number as text, in ascending order.
---@param keys table<string, string> stored keys, by any name
---@return integer[]
local function text_positions(keys)
  local is_listed, positions = {}, {}
  for _, bytes in pairs(keys) do
    for i, part in ipairs(tuple.split(bytes)) do
      if not is_listed[i] and tuple.spelled_number(part) then
        is_listed[i] = true
        table.insert(positions, i)
      end
    end
  end
  table.sort(positions)
  return positions
end

---@param positions integer[]
---@return integer[][] all lists of one or more of them
local function combinations(positions)
  local all = {}
  for i = 1, math.min(#positions, POSITIONS_MAX) do
    for j = 1, #all do
      local longer = table.move(all[j], 1, #all[j], 1, {})
      table.insert(longer, positions[i])
      table.insert(all, longer)
    end
    table.insert(all, { positions[i] })
  end
  return all
end

local function with_numbers(keys, positions)
  local converted = {}
  for name, bytes in pairs(keys) do
    local parts = tuple.split(bytes)
    for _, i in ipairs(positions) do
      local number = parts[i] and tuple.spelled_number(parts[i])
      if number then parts[i] = tuple.part(number) end
    end
    converted[name] = table.concat(parts)
  end
  return converted
end

-- Text sorts after the numbers, so a range from a number can also reach keys that are text.
local function has_numbers(bytes, positions)
  local parts = tuple.split(bytes)
  for _, i in ipairs(positions) do
    if not tuple.is_number(parts[i]) then return false end
  end
  return true
end

local function warn_if_found(tbl, keys, find)
  for _, positions in ipairs(combinations(text_positions(keys))) do
    local found = find(tbl, with_numbers(keys, positions))
    if found and has_numbers(found, positions) then
      warnings.log(tbl, WARNING)
      return true
    end
  end
  return false
end

local has_warned = setmetatable({}, { __mode = "k" })

-- The searches use the table's internals, so they make no request to a cluster, and add no
-- condition to a transaction or a job. Their failure must not change the result of the read.
local function check(given, keys, find)
  local tbl = given.real or given
  if has_warned[tbl] then return end
  local ok, is_found = pcall(warn_if_found, tbl, keys, find)
  if ok and is_found then has_warned[tbl] = true end
end

local function find_key(tbl, keys) return tbl.holds(tbl, keys.key) and keys.key end

--- Call when a table has no such key.
---@param tbl table of stored keys, or a job's
---@param bytes string
function text_ids.check_key(tbl, bytes) check(tbl, { key = bytes }, find_key) end

local function find_first(tbl, bounds)
  if not tbl.ordered then return (tbl.iterate(tbl, bounds.prefix)()) end
  return range.keys(tbl, ordered.bounds(bounds))()
end

local function find_last(tbl, bounds)
  bounds.reverse = true
  return find_first(tbl, bounds)
end

--- Call when an iteration has found no key.
---@param tbl table of stored keys, or a job's
---@param options? sediment.range_options with stored keys as bounds
function text_ids.check_range(tbl, options)
  if not options or options.limit == 0 then return end
  local bounds = {}
  for _, name in ipairs(BOUNDS) do bounds[name] = options[name] or nil end
  check(tbl, bounds, options.reverse and find_last or find_first)
end

return text_ids
