-- Rejects a read of a tuple that finds nothing because it has passed a number as text, such as the
-- id "7" from a URL. The read is repeated with numbers, and fails only if that finds a key.
local number_texts = require "sediment.format.number_texts"
local probes = require "sediment.table.values.probes"
local tuple = require "sediment.format.tuple"
local usage = require "sediment.base.usage"

local text_ids = {}

local BOUNDS = { "prefix", "from", "to", "after" }

text_ids.variants, text_ids.problem = number_texts.variants, number_texts.problem

-- A range from a number can also reach keys that are text, or long digits that sort as numbers.
local function has_numbers(bytes, positions)
  local parts = tuple.parts(bytes)
  for _, i in ipairs(positions) do
    if type(parts[i]) ~= "number" then return false end
  end
  return true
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
  local all_positions = number_texts.positions(given)
  if not all_positions[1] then return end
  local is_last_page = given.after and probes.has(tbl, given.after)
  if is_last_page then return end

  for _, positions in ipairs(number_texts.combinations(all_positions)) do
    local bounds = { reverse = options.reverse }
    for name, bytes in pairs(given) do
      bounds[name] = number_texts.with_numbers(bytes, positions)
    end
    local found = probes.first(tbl, bounds)
    if found and has_numbers(found, positions) then
      usage.raise(text_ids.problem(tbl.name, found))
    end
  end
end

return text_ids
