-- JSON for `format = "json"`: a value that is decoded, edited and encoded keeps its other members.
--
-- Decoded values are lua-cjson's plain tables and numbers. What those cannot express is remembered
-- beside them, for as long as they live: which tables are arrays, and how a number was written.
--
-- store:kv is strict: it decodes an integer that Lua would round as a string of its digits, and
-- rejects what would not read back as it was written. Programs rely on store:table doing neither.
local core = require "sediment.core"
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"
local rounding = require "sediment.table.values.rounding"
local small_integers = require "sediment.table.values.small_integers"

local json = {}

local PLACEHOLDER = 1e14 -- See csrc/lua/table/json.c.
local EXACT = 2 ^ 53
local DEPTH_MAX, SPARSE_SAFE = 1000, 10 -- lua-cjson's defaults
local UNESCAPED = { ["\\/"] = "/" }
local ROUNDED = "cannot write %s exactly: it may be a rounded integer from a JSON value; leave " ..
  "such a number in the table that it was decoded into, or store it as a string"
local TWICE = "the object has the member %s twice, as a number and as a string; member names " ..
  "read back as strings, so index it with strings"
local MIXED = "the array also has the member %s, so its items would read back under strings; " ..
  "move them to a table of their own"
local PROXY = "the table has __pairs, which is not used; copy its members to a plain table"
local HOLES = "the array has holes, which would read back as null; use strings as keys, or " ..
  "cjson.null as items"
local DECIMAL = "a decimal that has more digits than a Lua number may have been moved or " ..
  "copied, so its last digits may have changed; store such decimals as strings"
local BINARY = "a string in a JSON value is not UTF-8, so other JSON parsers reject or change " ..
  "it; encode binary data as Base64, and do not truncate text inside a character"

local tointeger, math_type = rawget(math, "tointeger"), rawget(math, "type")

---@class sediment.json.spelling
---@field value number
---@field text string

local arrays, digits, quoted = marks.arrays, marks.digits, marks.quoted
local spellings, is_coarse = marks.spellings, rounding.is_coarse

--- A copy of a rounded integer is indistinguishable from a float, and remembering each would take
--- unbounded memory. This has their orders of magnitude.
---@type table<number, true>
local rounded = {}

---@param number number
---@return number
local function magnitude(number) return math.floor(math.log(math.abs(number), 2)) end

--- lua-cjson returns floats, so on Lua 5.4 a stored 5 would print as "5.0".
---@param number number
---@return number
local function narrowed(number)
  return tointeger and number > -EXACT and number < EXACT and tointeger(number) or number
end

---@param number number
---@return string
local function number_text(number)
  return number == 0 and 1 / number < 0 and "-0" or core.number_text(number)
end

---@param cjson table
---@param token string
---@return number value
---@return boolean is_standard false for extensions of lua-cjson, such as 0x10
local function number_of(cjson, token)
  local whole, point, fraction, rest = token:match "^(%-?%d+)(%.?)(%d*)(.*)$"
  local exponent = rest == "" and "0" or rest and rest:match "^[eE]([+-]?%d+)$"
  if not exponent then return cjson.decode(token), false end
  local is_standard = not whole:find "^%-?0%d" and (point == "") == (fraction == "")
  local integer = whole == token and math_type and tonumber(token)
  if integer and math_type(integer) == "integer" then return integer, is_standard end
  local shifted = math.max(-1e9, math.min(1e9, tonumber(exponent) or 0)) - #fraction
  local value = cjson.decode(("%s%se%.0f"):format(whole, fraction, shifted))
  return narrowed(value), is_standard
end

---@param cjson table
---@param token string
---@param parent table
---@param key any
---@param is_strict? boolean
---@return any
local function from_token(cjson, token, parent, key, is_strict)
  if token:byte() == 91 then -- "["
    local array = cjson.decode "[]"
    if not getmetatable(array) then arrays[array] = true end
    return array
  end
  local is_integer = #token <= 40 and token:find "^%-?[1-9]%d*$"
  local value, is_standard = is_integer and tonumber(token), true
  if not value then value, is_standard = number_of(cjson, token) end
  if is_strict and not is_standard then error("invalid number " .. token) end
  if is_coarse(value) and (is_integer or token:find "^%-?%d+$") then
    if is_strict then
      digits[parent] = digits[parent] or {}
      digits[parent][key] = token
      return token
    end
    if ("%.0f"):format(value) ~= token then rounded[magnitude(value)] = true end
  end
  if is_standard and (is_coarse(value) or number_text(value) ~= token) then
    spellings[parent] = spellings[parent] or {}
    spellings[parent][key] = { value = value, text = token }
  end
  return value
end

---@param t table that has `digits`
local function note_strings(t)
  local strings, integers = {}, digits[t]
  for key, item in next, t do
    if type(item) == "string" and not integers[key] then strings[key] = item end
  end
  quoted[t] = strings
end

--- Replaces the placeholders, and marks the arrays, which the program may empty.
---@param cjson table
---@param t table
---@param tokens? string[]
---@param is_strict? boolean
local function restore(cjson, t, tokens, is_strict)
  for key, item in next, t do
    local kind = type(item)
    if kind == "table" then
      if item[1] ~= nil and not getmetatable(item) then arrays[item] = true end
      restore(cjson, item, tokens, is_strict)
    elseif kind == "number" then
      local token = tokens and item > PLACEHOLDER and tokens[item - PLACEHOLDER]
      if token then
        t[key] = from_token(cjson, token, t, key, is_strict)
      elseif tointeger then
        t[key] = tointeger(item) or item
      end
    end
  end
  if digits[t] then note_strings(t) end
  if spellings[t] then long_decimals.note(t) end
end

---@param cjson table
---@param text string
---@param is_strict? boolean
---@return any
local function decode(cjson, text, is_strict)
  local prepared, tokens = core.json_prepare(text)
  local ok, value = pcall(cjson.decode, prepared)
  if not ok then
    cjson.decode(text) -- Its error has the position in the original text.
    error(value, 0)
  end
  local root = { value }
  restore(cjson, root, tokens, is_strict)
  return root[1]
end

--- Converts the numbers that core.json_read has left as text.
---@param cjson table
---@param places any[] the parent and the key of each; the key false lists a long spelling
---@param is_strict? boolean
local function convert_deferred(cjson, places, is_strict)
  for i = 1, #places, 2 do
    local t, key = places[i], places[i + 1]
    if key then t[key] = from_token(cjson, t[key], t, key, is_strict) end
  end
  local is_noted = {}
  for i = 1, #places, 2 do
    local t = places[i]
    if digits[t] and not is_noted[t] then note_strings(t) end
    if spellings[t] and not is_noted[t] then long_decimals.note(t) end
    is_noted[t] = true
  end
end

--- Finds the coarse numbers of a table by value, since the program may have moved them. If two
--- integers have the same value, only their keys tell them apart.
---@param t table
---@return table<number, string|boolean> the text; for such a pair, whether both are still in place
local function coarse_numbers(t)
  local found, moved = {}, {}
  for key, spelling in next, spellings[t] do
    local value, text = spelling.value, spelling.text
    found[value] = (found[value] or text) == text and text or true
    moved[value] = moved[value] or rawget(t, key) ~= value
  end
  for value, text in next, found do
    if text == true and moved[value] then found[value] = false end
  end
  return found
end

---@class sediment.json.encoder
---@field cjson table
---@field is_strict? boolean
---@field keeps_floats? boolean
---@field warn fun(problem: string)
---@field parts string[]
---@field count integer
---@field coarse table<table, table<number, string|boolean>>
---@field moved_numbers table<table, table<number, string|false>>
---@field moved table<table, table<string, boolean>> whether each was an integer

--- The spellings that have left their places, as after table.remove; false if two have one value.
---@param t table
---@return table<number, string|false>
local function moved_numbers(t)
  local found = {}
  for key, spelling in next, spellings[t] do
    local value, text = spelling.value, spelling.text
    if rawget(t, key) ~= value then
      found[value] = (found[value] == nil or found[value] == text) and text
    end
  end
  return found
end

--- Whether the spelling of an integral number may have digits that were rounded away.
---@param text string
---@return boolean
local function has_fraction(text) return (text:find "%.%d*[1-9]" or text:find "[eE]%-") ~= nil end

--- Spells an integral number so that it reads back with its type, unless that would lose digits.
---@param number number
---@param text? string|false its original spelling
---@return string
local function typed_text(number, text)
  if text and has_fraction(text) then return text end
  if math_type(number) == "integer" then return number_text(number) end
  return text and text:find "[.eE]" and text or ("%.0f.0"):format(number)
end

---@param e sediment.json.encoder
---@param number number
---@param parent? table
---@param key any
---@return string
local function encode_number(e, number, parent, key)
  local spelled = spellings[parent]
  local spelling = spelled and spelled[key]
  local text = spelling and spelling.value == number and spelling.text ---@type string|false|nil
  if text and math_type and math_type(number) ~= math_type(spelling.value) then
    -- The program has assigned it. A spelling such as 2.0 still fits a float.
    if math_type(number) == "integer" or has_fraction(text) then text = false end
  end
  if number ~= number then return e.cjson.encode(number) end
  local long, is_guess = long_decimals.spelling(parent, key, number, text)
  if is_guess then e.warn(DECIMAL) end
  if not is_coarse(number) then
    text = long
    if e.keeps_floats and number % 1 == 0 then return typed_text(number, text) end
    -- An integer, or an equal member of an object, is more likely new than moved.
    local may_have_moved = spelled and e.is_strict and type(key) == "number" and number % 1 ~= 0
    if text or not (parent and may_have_moved) then return text or number_text(number) end
    e.moved_numbers[parent] = e.moved_numbers[parent] or moved_numbers(parent)
    return e.moved_numbers[parent][number] or number_text(number)
  end
  local known
  if parent and spelled then
    e.coarse[parent] = e.coarse[parent] or coarse_numbers(parent)
    known = e.coarse[parent][number]
  end
  if type(known) == "string" then return known end
  if known and text then return text end
  if math.abs(number) == math.huge then return e.cjson.encode(number) end
  local is_suspect = rounded[magnitude(number)]
  if e.is_strict then is_suspect = rounding.may_be_id(number) end
  if known ~= nil or is_suspect then error(ROUNDED:format(("%.0f"):format(number)), 0) end
  return number_text(number)
end

--- Whether a string is in a place that held a large integer, or is one that has moved in its table.
---@param e sediment.json.encoder
---@param text string
---@param parent? table
---@param key any
---@return boolean
local function is_integer(e, text, parent, key)
  local places = digits[parent]
  if not (parent and places and #text > 15 and text:find "^%-?[1-9]%d*$") then return false end
  if places[key] == text or quoted[parent][key] == text then return places[key] == text end
  if not e.moved[parent] then
    e.moved[parent] = {}
    for _, texts in ipairs { quoted[parent], places } do
      for place, old in next, texts do
        if rawget(parent, place) ~= old then e.moved[parent][old] = texts == places end
      end
    end
  end
  local was_integer = e.moved[parent][text]
  return was_integer or was_integer == nil and places[key] ~= nil
end

--- The length of a table that is written as an array, by lua-cjson's rules.
---@param e sediment.json.encoder
---@param t table
---@return integer? length
---@return boolean? is_proxy its items come from __index
local function array_length(e, t)
  local cjson, meta, last, count = e.cjson, getmetatable(t), 0, 0
  local is_marked = meta ~= nil and meta == cjson.array_mt
  if cjson.array_mt and type(meta) == "table" and meta.__len then return meta.__len(t), true end
  for key in next, t do
    if type(key) == "number" and key >= 1 and key % 1 == 0 then
      last, count = key > last and key or last, count + 1
    elseif e.is_strict and rawget(t, 1) ~= nil then
      error(MIXED:format(tostring(key)), 0)
    elseif e.is_strict or not is_marked then
      return nil
    end
  end
  if e.is_strict and last > count then error(HOLES, 0) end
  if last > SPARSE_SAFE and last > 2 * count then
    error("Cannot serialise table: excessively sparse array", 0)
  end
  is_marked = is_marked or arrays[t] or meta == marks.array_meta
    or meta ~= nil and meta == cjson.empty_array_mt
  return (last > 0 or is_marked) and last or nil
end

---@param e sediment.json.encoder
---@param text string
local function add(e, text)
  e.count = e.count + 1
  e.parts[e.count] = text
end

---@param e sediment.json.encoder
---@param value any
---@param parent? table
---@param key any
---@param depth integer
local function encode(e, value, parent, key, depth)
  local cjson, kind = e.cjson, type(value)
  if kind == "number" then return add(e, encode_number(e, value, parent, key)) end
  if kind == "string" and is_integer(e, value, parent, key) then return add(e, value) end
  if kind ~= "table" then return add(e, cjson.encode(value)) end
  if depth > DEPTH_MAX then error(("Cannot serialise, excessive nesting (%d)"):format(depth), 0) end
  local length, is_proxy = array_length(e, value)
  if length then
    add(e, "[")
    for i = 1, length do
      if i > 1 then add(e, ",") end
      local item = rawget(value, i)
      if is_proxy then item = value[i] end
      encode(e, item, value, i, depth + 1)
    end
    return add(e, "]")
  end
  local meta = e.is_strict and getmetatable(value)
  if type(meta) == "table" and meta.__pairs then error(PROXY, 0) end
  local separator = "{"
  for name, item in next, value do
    if type(name) ~= "string" and type(name) ~= "number" then
      error("Cannot serialise " .. type(name) .. ": table key must be a number or string", 0)
    end
    local text = type(name) == "string" and name or encode_number(e, name)
    if text ~= name and rawget(value, text) ~= nil then error(TWICE:format(text), 0) end
    add(e, separator)
    add(e, cjson.encode(text))
    add(e, ":")
    encode(e, item, value, name, depth + 1)
    separator = ","
  end
  add(e, separator == "{" and "{}" or "}")
end

---@param t table decoded
local function restore_floats(t)
  for key, spelling in next, spellings[t] or {} do
    if t[key] == spelling.value and spelling.text:find "[.eE]" then
      spelling.value = tonumber(spelling.text) --[[@as number]]
      t[key] = spelling.value
    end
  end
  for _, item in next, t do
    if type(item) == "table" then restore_floats(item) end
  end
end

--- Both functions raise what they cannot convert.
---@param module table lua-cjson
---@param is_strict? boolean
---@param keeps_floats? boolean 2.0 reads back as a float, whose products do not wrap around
---@param warn? fun(problem: string)
---@return fun(text: string): any decode
---@return fun(value: any): string encode
function json.new(module, is_strict, keeps_floats, warn)
  local cjson = module.new() -- The program's settings must not change what is stored.
  if cjson.decode_array_with_array_mt then cjson.decode_array_with_array_mt(true) end
  local read, is_utf8, null = core.json_read, core.is_utf8, cjson.decode "null"
  local array_meta = getmetatable(cjson.decode "[]")
  local function decode_text(text)
    local count = small_integers.value(text)
    if count then return count end
    local value, places = read(text, null, array_meta, arrays, spellings)
    if value == nil then return decode(cjson, text, is_strict) end
    if places then convert_deferred(cjson, places, is_strict) end
    return value
  end
  local function decode_floats(text)
    local value = decode_text(text)
    if not text:find "%d[.eE]" then return value end
    if type(value) == "table" then restore_floats(value) end
    return type(value) == "number" and tonumber(text) or value
  end
  local is_private = keeps_floats -- No other parser reads the values of a window.
  keeps_floats, warn = keeps_floats and math_type ~= nil, warn or function() end
  return keeps_floats and decode_floats or decode_text, function(value)
    local count = small_integers.text(value)
    if count then return keeps_floats and math_type(value) == "float" and count .. ".0" or count end
    local e = {
      cjson = cjson, is_strict = is_strict, parts = {}, count = 0, coarse = {}, moved = {},
      moved_numbers = {}, keeps_floats = keeps_floats, warn = warn,
    }
    encode(e, value, nil, nil, 1)
    local text = table.concat(e.parts)
    if not (is_private or is_utf8(text)) then
      if is_strict then error(BINARY, 0) end
      warn(BINARY)
    end
    -- lua-cjson escapes every slash, which makes URLs hard to read in a dump.
    return is_strict and text:find("\\/", 1, true) and text:gsub("\\.", UNESCAPED) or text
  end
end

return json
