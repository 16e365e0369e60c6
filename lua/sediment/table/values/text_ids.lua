-- Rejects a read of a tuple that finds nothing because it has passed a number as text, such as the
-- id "7" from a URL. The read is repeated with numbers, and fails only if that finds a key.
local check = require "sediment.base.check"
local probes = require "sediment.table.values.probes"
local tuple = require "sediment.format.tuple"
local usage = require "sediment.base.usage"

local text_ids = {}

local PROBLEM = "'%s' has the key %s, in which a part is a number, but the call has passed that "
  .. "part as text; pass tonumber(id) or id"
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

local function with_numbers(bytes, positions)
  local parts = tuple.split(bytes)
  for _, i in ipairs(positions) do
    local number = parts[i] and tuple.spelled_number(parts[i])
    if number then parts[i] = tuple.part(number) end
  end
  return table.concat(parts)
end

--- The keys that a key may have been meant as. Most keys have none.
---@param bytes string
---@return string[]
function text_ids.variants(bytes)
  local variants = {}
  if not tuple.may_spell_number(bytes) then return variants end
  for i, positions in ipairs(combinations(text_positions { bytes })) do
    variants[i] = with_numbers(bytes, positions)
  end
  return variants
end

-- A range from a number can also reach keys that are text, or long digits that sort as numbers.
local function has_numbers(bytes, positions)
  local parts = tuple.parts(bytes)
  for _, i in ipairs(positions) do
    if type(parts[i]) ~= "number" then return false end
  end
  return true
end

---@param name string the table's
---@param bytes string the key that was meant
---@return string
function text_ids.problem(name, bytes)
  return PROBLEM:format(name, tuple.text(bytes) or check.shown(bytes))
end

--- Returns a key of the table that is the same as this one, but for numbers in the place of text.
---@param tbl table of stored keys, or a job's
---@param bytes string
---@return string?
function text_ids.find_key(tbl, bytes)
  for _, variant in ipairs(text_ids.variants(bytes)) do
    if probes.has(tbl, variant) then return variant end
  end
end

--- Call when a table has no such key.
---@param tbl table of stored keys, or a job's
---@param bytes string
function text_ids.check_key(tbl, bytes)
  local meant = text_ids.find_key(tbl, bytes)
  if meant then usage.raise(text_ids.problem(tbl.name, meant)) end
end

--- Call before a key is deleted.
---@param tbl table of stored keys, or a job's
---@param bytes string
---@param updates? boolean bring the table up to date first, if the key may be the wrong one
function text_ids.check_deletion(tbl, bytes, updates)
  if updates and text_ids.variants(bytes)[1] then probes.update(tbl) end
  local meant = text_ids.find_key(tbl, bytes)
  if meant and not probes.has(tbl, bytes) then usage.raise(text_ids.problem(tbl.name, meant)) end
end

--- Call when an iteration has found no key.
---@param tbl table of stored keys, or a job's
---@param options sediment.range_options with stored keys as bounds
function text_ids.check_range(tbl, options)
  if options.limit == 0 then return end
  local given = {}
  for _, name in ipairs(BOUNDS) do given[name] = options[name] or nil end
  local all_positions = text_positions(given)
  if not all_positions[1] then return end
  local is_last_page = given.after and probes.has(tbl, given.after)
  if is_last_page then return end

  for _, positions in ipairs(combinations(all_positions)) do
    local bounds = { reverse = options.reverse }
    for name, bytes in pairs(given) do bounds[name] = with_numbers(bytes, positions) end
    local found = probes.first(tbl, bounds)
    if found and has_numbers(found, positions) then
      usage.raise(text_ids.problem(tbl.name, found))
    end
  end
end

return text_ids
