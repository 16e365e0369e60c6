-- Rejects a bound of a tuple that is a string of digits, where it would select the wrong keys:
--
--  * Digits that are an integer of 2^53 or more are stored as that integer (format/tuple.lua). So
--    the range from "8944" to "8945" has "894400000037", but not "8944000000000000011".
--  * Text sorts after all numbers. If the keys have only numbers there, "3" as `to` selects all.
local probes = require "sediment.table.values.probes"
local text_ids = require "sediment.table.values.text_ids"
local tuple = require "sediment.format.tuple"
local usage = require "sediment.base.usage"

local digit_bounds = {}

local PROBLEM = "the bound \"%s\" is a string of digits, but '%s' has the key %s, in which long "
  .. "digits sort as a number; pass a number, or store such text with a letter before it"
local LEAST_LONG = "9007199254740992"
local BEFORE_NUMBERS, AFTER_NUMBERS = "\1n", "\1q"

-- Returns the first key that has the parts `head`, and then an integer of at least `digits`.
local function first_long(tbl, head, digits)
  return probes.first(tbl, { from = head .. tuple.part(digits), to = head .. AFTER_NUMBERS })
end

-- Long digits are also how LuaJIT passes a 64-bit id, which rightly sorts as a number. They can
-- have been meant as a start only if a longer integer begins with them.
local function find_continuation(tbl, head, position, digits)
  local length = #digits
  while true do
    local least = digits .. ("0"):rep(length + 1 - #digits)
    local key = tuple.is_number(tuple.part(least)) and first_long(tbl, head, least)
    if not key then return nil end
    local found = tuple.parts(key)[position] --[[@as string]]
    if found:sub(1, #digits) == digits then return key end
    length = math.max(length + 1, #found - 1)
  end
end

local function find_missed(tbl, parts, position, digits)
  local head = table.concat(parts, "", 1, position - 1)
  if tuple.is_number(parts[position]) then return find_continuation(tbl, head, position, digits) end
  return first_long(tbl, head, LEAST_LONG)
end

-- Returns a key that has a number in the place of this text, unless some key has text there.
local function find_only_numbers(tbl, parts, position)
  if tuple.is_number(parts[position]) then return nil end
  local head = table.concat(parts, "", 1, position - 1)
  local numbers = { from = head .. BEFORE_NUMBERS, to = head .. tuple.part(LEAST_LONG) }
  local key = probes.first(tbl, numbers)
  return key and not probes.first(tbl, { prefix = head, from = head .. AFTER_NUMBERS }) and key
end

local function check_digits(tbl, stored, name, position, digits)
  local parts = tuple.split(stored[name])
  local key = find_only_numbers(tbl, parts, position)
  if key then usage.raise(text_ids.problem(tbl.name, key)) end
  -- The option `after` only continues an iteration. In a single bound such as { id, time }, the
  -- digits name one id.
  local may_be_start = name ~= "after" and (position == #parts or (stored.from and stored.to))
  key = may_be_start and find_missed(tbl, parts, position, digits)
  if key then usage.raise(PROBLEM:format(digits, tbl.name, tuple.text(key))) end
end

-- The number of leading parts that all keys of a range share.
local function count_fixed(stored)
  local from, to = tuple.split(stored.from or ""), tuple.split(stored.to or "")
  local count = 0
  while from[count + 1] and from[count + 1] == to[count + 1] do count = count + 1 end
  return math.max(count, #tuple.split(stored.prefix or ""))
end

local function check_bound(tbl, values, name, stored)
  if type(values) == "string" then values = values:find '"%d+"' and tuple.list(values) end
  if not values then return end
  for position, value in ipairs(values) do
    local is_digits = type(value) == "string" and value:find "^%d+$"
    if is_digits and position > count_fixed(stored) then
      check_digits(tbl, stored, name, position, value)
    end
  end
end

--- Checks `from`, `to` and `after`.
---@param tbl table of stored keys, or a job's
---@param given table the options, as the program has passed them
---@param stored sediment.range_options the same with stored keys
function digit_bounds.check(tbl, given, stored)
  check_bound(tbl, given.from, "from", stored)
  check_bound(tbl, given.to, "to", stored)
  check_bound(tbl, given.after, "after", stored)
end

return digit_bounds
