-- Encodes a table's JSON values, with the digits and the empty arrays that they were decoded from.
-- csrc/lua/table/json_write.c writes the text. It leaves to this file the numbers and strings of
-- tables that have marks, the numbers that may have been rounded, and unusual types.
local core = require "sediment.core"
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"
local rounding = require "sediment.format.json.rounding"
local small_integers = require "sediment.format.json.small_integers"

local EXACT_DIGITS = 15
local ROUNDED = "cannot write %s exactly: it may be a rounded integer from a JSON value; leave " ..
  "such a number in the table that it was decoded into, or store it as a string"
local TWICE = "the object has the member %s twice, as a number and as a string; member names " ..
  "read back as strings, so index it with strings"
local MIXED = "the array also has the member %s, so its items would read back under strings; " ..
  "move them to a table of their own"
local DECIMAL = "a number equals a decimal of its object or array that has more digits than a " ..
  "Lua number, so its last digits may have changed; store such decimals as strings"

local math_type = rawget(math, "type")
local digits, quoted, spellings = marks.digits, marks.quoted, marks.spellings
local is_coarse, number_text = rounding.is_coarse, rounding.text

--- The encoding of one value. It also caches the results of `find`, by that function and table.
---@class sediment.json.encoder
---@field settings sediment.json.settings
---@field [function] table<table, table>

local function cached(e, find, t)
  local cache = e[find] or {}
  e[find], cache[t] = cache, cache[t] or find(t)
  return cache[t]
end

local function reject(value)
  local problem = type(value) == "number" and "must not be NaN or Inf" or "type not supported"
  error(("Cannot serialise %s: %s"):format(type(value), problem), 0)
end

-- ---- numbers ----

--- Finds the coarse numbers of a table by value, since the program may have moved them. If two
--- integers have the same value, only their keys tell them apart.
---@param t table
---@return table<number, string|boolean> the text; for such a pair, whether both are still in place
local function coarse_numbers(t)
  local found, moved = {}, {}
  for key, spelling in next, spellings[t] do
    local value, text = spelling.value, spelling.text
    local is_unique = found[value] == nil or found[value] == text
    found[value] = is_unique and text or true
    if rawget(t, key) ~= value then moved[value] = true end
  end
  for value, text in next, found do
    if text == true and moved[value] then found[value] = false end
  end
  return found
end

--- The spellings that have left their places, as after table.remove; false if two have one value.
---@param t table
---@return table<number, string|false>
local function moved_numbers(t)
  local found = {}
  for key, spelling in next, spellings[t] do
    local value, text = spelling.value, spelling.text
    if rawget(t, key) ~= value then
      local is_unique = found[value] == nil or found[value] == text
      found[value] = is_unique and text
    end
  end
  return found
end

-- Whether the spelling of an integral number may have digits that were rounded away.
local function has_fraction(text) return (text:find "%.%d*[1-9]" or text:find "[eE]%-") ~= nil end

-- The spelling that was decoded at this place, if the number there still has it.
local function own_spelling(number, parent, key)
  local spelling = spellings[parent] and spellings[parent][key]
  if not spelling or spelling.value ~= number then return nil end
  if not math_type or math_type(number) == math_type(spelling.value) then return spelling.text end
  -- The program has assigned it. A spelling such as 2.0 still fits a float.
  if math_type(number) == "integer" or has_fraction(spelling.text) then return nil end
  return spelling.text
end

-- Spells an integral number so that it reads back with its type, unless that would lose digits.
local function typed_text(number, spelling)
  if spelling and has_fraction(spelling) then return spelling end
  if math_type(number) == "integer" then return number_text(number) end
  if spelling and spelling:find "[.eE]" then return spelling end
  return ("%.0f.0"):format(number)
end

local function fine_text(e, number, parent, key, spelling)
  local is_integral = number % 1 == 0
  if is_integral and e.settings.keeps_floats then return typed_text(number, spelling) end
  if spelling then return spelling end
  -- An integer, or an equal member of an object, is more likely new than moved.
  local may_have_moved = not is_integral and type(key) == "number"
  if not (may_have_moved and spellings[parent]) then return number_text(number) end
  return cached(e, moved_numbers, parent)[number] or number_text(number)
end

local function coarse_text(e, number, parent, spelling)
  local known
  if spellings[parent] then known = cached(e, coarse_numbers, parent)[number] end
  if type(known) == "string" then return known end
  if known and spelling then return spelling end
  if math.abs(number) == math.huge then reject(number) end
  if known ~= nil or rounding.may_be_id(number) then
    error(ROUNDED:format(("%.0f"):format(number)), 0)
  end
  return number_text(number)
end

---@param e sediment.json.encoder
---@param number number
---@param parent? table
---@param key any
---@return string
local function encode_number(e, number, parent, key)
  if number ~= number then reject(number) end
  local own = own_spelling(number, parent, key)
  local spelling, is_guess = long_decimals.spelling(parent, key, number, own)
  if is_guess and e.settings.warn then e.settings.warn(DECIMAL) end
  if is_coarse(number) then return coarse_text(e, number, parent, own) end
  return fine_text(e, number, parent, key, spelling)
end

-- ---- strings ----

-- The strings that have left their places, and whether each stood for an integer.
local function moved_strings(t)
  local found = {}
  for place, text in next, quoted[t] do
    if rawget(t, place) ~= text then found[text] = false end
  end
  for place, text in next, digits[t] do
    if rawget(t, place) ~= text then found[text] = true end
  end
  return found
end

-- Whether a string is in a place that held a large integer, or is one that has moved in its table.
local function is_integer(e, text, parent, key)
  local places = digits[parent]
  if not places then return false end
  local is_large_integer = #text > EXACT_DIGITS and text:find "^%-?[1-9]%d*$"
  if not is_large_integer then return false end
  if places[key] == text then return true end
  if quoted[parent][key] == text then return false end
  local was_integer = cached(e, moved_strings, parent)[text]
  if was_integer ~= nil then return was_integer end
  return places[key] ~= nil
end

-- ---- what the writer calls ----

-- For a member whose name is no string.
local function converted_name(settings, object, name)
  if type(name) ~= "number" then
    error("Cannot serialise " .. type(name) .. ": table key must be a number or string", 0)
  end
  local text = encode_number({ settings = settings }, name)
  if rawget(object, text) ~= nil then error(TWICE:format(text), 0) end
  return text
end

---@param e sediment.json.encoder
---@param value any but a table
---@param parent? table
---@param key any
---@return string? text nil for an ordinary string
local function spell(e, value, parent, key)
  if type(value) == "number" then return encode_number(e, value, parent, key) end
  if type(value) ~= "string" then reject(value) end
  return is_integer(e, value, parent, key) and value or nil
end

---@param settings sediment.json.settings
---@return fun(value: any): string
return function(settings)
  local rules = {}
  function rules.spell(e, value, parent, key)
    e.settings = settings
    return spell(e, value, parent, key)
  end
  function rules.name(object, name) return converted_name(settings, object, name) end
  function rules.mixed(_, name) return MIXED:format(tostring(name)) end

  local write = core.json_writer(settings, rules, marks.arrays, spellings, digits)
  if math_type then return write end
  return function(value) return small_integers.text(value) or (write(value)) end
end
