-- Decodes a table's JSON values. csrc/lua/table/json_read.c parses the text. It leaves to this file
-- the numbers that Lua may not hold exactly, and those that are not standard JSON.
local core = require "sediment.core"
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"
local rounding = require "sediment.format.json.rounding"
local small_integers = require "sediment.format.json.small_integers"

local EXACT, INTEGER_BYTES_MAX = 2 ^ 53, 40

local tointeger, math_type = rawget(math, "tointeger"), rawget(math, "type")
local arrays, digits, spellings = marks.arrays, marks.digits, marks.spellings

---@class sediment.json.spelling
---@field value number
---@field text string

-- On Lua 5.4, a float 5 would print as "5.0".
local function narrowed(number)
  if not tointeger or math.abs(number) >= EXACT then return number end
  return tointeger(number) or number
end

---@param token string
---@return number? value nil unless the token is standard JSON
local function number_of(token)
  if #token <= INTEGER_BYTES_MAX and token:find "^%-?[1-9]%d*$" then return tonumber(token) end
  if core.json_scan(token, 1) ~= #token + 1 then return nil end
  return narrowed(core.read_float(token))
end

local function note(notes, parent, key, what)
  notes[parent] = notes[parent] or {}
  notes[parent][key] = what
end

---@param settings sediment.json.settings
---@param token string
---@param parent table
---@param key any
---@return number|string
local function convert(settings, token, parent, key)
  local value = number_of(token) or error("invalid number " .. token)
  if settings.keeps_floats and token:find "[.eE]" then value = tonumber(token) or value end
  local is_coarse = rounding.is_coarse(value)
  if is_coarse and token:find "^%-?%d+$" then
    note(digits, parent, key, token)
    return token
  end
  if is_coarse or rounding.text(value) ~= token then
    note(spellings, parent, key, { value = value, text = token })
  end
  return value
end

local function note_strings(t)
  local strings, integers = {}, digits[t]
  for key, item in next, t do
    if type(item) == "string" and not integers[key] then strings[key] = item end
  end
  marks.quoted[t] = strings
end

---@param settings sediment.json.settings
---@param deferred any[] parent, key and token of each; the list itself stands in for the number
local function convert_deferred(settings, deferred)
  for i = #deferred - 2, 1, -3 do -- The last member of a name counts.
    local t, key = deferred[i], deferred[i + 1]
    if rawequal(t[key], deferred) then t[key] = convert(settings, deferred[i + 2], t, key) end
  end
  local is_noted = {}
  for i = 1, #deferred, 3 do
    local t = deferred[i]
    if not is_noted[t] then
      is_noted[t] = true
      if digits[t] then note_strings(t) end
      if spellings[t] then long_decimals.note(t) end
    end
  end
end

-- Completes the results of core.json_read.
local function finish(settings, value, deferred)
  if value == nil then error(deferred) end
  if deferred == true then return convert(settings, value, {}, 1) end
  convert_deferred(settings, deferred)
  return value
end

---@param settings sediment.json.settings
---@param guard sediment.json.guard
---@return fun(text: string, key?: string, partition?: integer, offset?: integer): any
return function(settings, guard)
  local read, null, array_meta = core.json_read, core.null, marks.cjson_array_meta()
  local keeps_floats, drops = settings.keeps_floats, settings.drops_nulls
  local complete = guard(function(value, _, deferred) return finish(settings, value, deferred) end)

  return function(text, key, partition, offset)
    local count = not math_type and small_integers.value(text) -- Only LuaJIT gains by that.
    if count then return count end
    local value, deferred = read(text, null, array_meta, arrays, spellings, keeps_floats, drops)
    if not deferred then return value end
    return complete(value, key, partition, offset, deferred)
  end
end
