-- The tuples that a key may have been meant as, if it has numbers as text, such as "7" from a URL.
local check = require "sediment.base.check"
local tuple = require "sediment.format.tuple"

local number_texts = {}

local PROBLEM = "'%s' has the key %s, in which a part is a number, but the call has passed that "
  .. "part as text; pass tonumber(id) or id"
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

---@param bytes string
---@param positions integer[]
---@return string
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
function number_texts.variants(bytes)
  local variants = {}
  if not tuple.may_spell_number(bytes) then return variants end
  for i, positions in ipairs(combinations(text_positions { bytes })) do
    variants[i] = with_numbers(bytes, positions)
  end
  return variants
end

---@param name string of the table or topic
---@param bytes string the key that was meant
---@return string
function number_texts.problem(name, bytes)
  return PROBLEM:format(name, tuple.text(bytes) or check.shown(bytes))
end

number_texts.positions, number_texts.combinations = text_positions, combinations
number_texts.with_numbers = with_numbers

return number_texts
