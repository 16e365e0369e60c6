-- Converts index keys into *places*, which are equal if the keys mean the same.
--
-- The place of a number from 2^53 on is its digits: the original ones, if Lua has rounded a JSON
-- integer. An array has a set of places.
local core = require "sediment.core"
local marks = require "sediment.base.json_marks"
local rounding = require "sediment.table.rounding"
local usage = require "sediment.base.usage"

local index_keys = {}

local Several = {} -- the metatable of a set of places
local EXACT, HUGE, NONE = 2 ^ 53, math.huge, {}
local ROUNDED = "index '%s' was given a number that may be a rounded integer, so it can confuse "
  .. "nearby ids; use the id's digits as a string"
local AMBIGUOUS = "several ids in the index round to %.0f; pass the id's digits as a string"
local IDENTITY = "index '%s' was searched for a table, which is compared by identity; to index "
  .. "several fields together, join them into a string"
local TYPES = "index '%s' was searched for a %s, and also has that key as a %s, which is another "
  .. "index key; convert both with tostring"
local NIL = "index '%s' was searched without an index key, which finds nothing"

local function place_of(key)
  if type(key) ~= "number" or key > -EXACT and key < EXACT then return key end
  if not (key > -HUGE and key < HUGE) then return key end
  return rounding.is_coarse(key) and ("%.0f"):format(key) or core.number_text(key)
end

local function is_rounded(key) return type(key) == "number" and rounding.is_coarse(key) end

--- Collects the digits of a value's rounded integers; false if several have one number.
---@param t table
---@param found table<number, string|false>
---@param seen table<table, true>
---@return table<number, string|false> found
local function find_ids(t, found, seen)
  seen[t] = true
  for _, spelling in next, marks.spellings[t] or NONE do
    local number, text = spelling.value, spelling.text
    if is_rounded(number) and text:find "^%-?%d+$" then
      found[number] = (found[number] == nil or found[number] == text) and text
    end
  end
  for _, item in next, t do
    if type(item) == "table" and not seen[item] then find_ids(item, found, seen) end
  end
  return found
end

local function stored_place(index, key, value, ids)
  if not is_rounded(key) then return place_of(key), ids end
  ids = ids or type(value) == "table" and find_ids(value, {}, {}) or NONE
  if ids[key] then
    index.ids = index.ids or {}
  elseif ids[key] == false or rounding.may_be_id(key) then
    index.warn(ROUNDED:format(index.name))
  end
  return ids[key] or place_of(key), ids
end

--- The place, or the set of places, of what an index function has returned for `value`.
---@param index sediment.table.index
---@param key any
---@param value any
---@return any
function index_keys.stored(index, key, value)
  if key ~= key then error("index '" .. index.name .. "': index key must not be NaN", 0) end
  if type(key) ~= "table" or rawget(key, 1) == nil then return (stored_place(index, key, value)) end
  -- A program may also look up the array itself, if it has only one of each.
  local places, ids = setmetatable({ [key] = true }, Several), nil
  for _, item in ipairs(key) do
    local place
    place, ids = stored_place(index, item, value, ids)
    if place == place then places[place] = true end
  end
  return places
end

local function is_several(places) return getmetatable(places) == Several end

---@param places any from `stored`
---@param place any
---@return boolean
function index_keys.has(places, place)
  if is_several(places) then return places[place] == true end
  return place ~= nil and places == place
end

local function only(place, previous)
  if previous == nil then return place end
end

--- Iterates over a result of `stored`.
---@param places any
---@return function, any
function index_keys.each(places) return is_several(places) and next or only, places end

--- Call when a place gets its first key or loses its last one.
---@param index sediment.table.index that has `ids`
---@param place any
---@param has_keys true?
function index_keys.note_id(index, place, has_keys)
  if type(place) ~= "string" or #place < 16 or not place:find "^%-?%d+$" then return end
  local number = tonumber(place) + 0.0
  local ids = index.ids[number] or {}
  ids[place] = has_keys
  index.ids[number] = next(ids) and ids
end

-- Programs pass the rounded id that they have read, which is right as long as no other is near it.
local function rounded_place(method, number, index, other)
  local found
  for _, each in ipairs { index, other } do
    for id in pairs(each.ids and each.ids[number] or NONE) do
      if found and found ~= id then usage.reject(method, 2, AMBIGUOUS:format(number)) end
      found = id
    end
  end
  if found or rounding.may_be_id(number) then index.warn(ROUNDED:format(index.name)) end
  return found or place_of(number)
end

-- The number of a text, or the text of a number.
local function twin_of(key)
  local number = type(key) == "string" and tonumber(key) or key
  if type(number) ~= "number" or not (number > -EXACT and number < EXACT) then return nil end
  local text = core.number_text(number)
  return key == text and number or key == number and text or nil
end

local function is_used(place, index, other)
  return index.groups[place] or other and other.groups[place]
end

--- The place for the last argument of `lookup` or `count`. Raises usage errors.
---@param method string
---@param index sediment.table.index
---@param other? sediment.table.index the same index of a job's uncommitted values
---@param key any
---@return any
function index_keys.wanted(method, index, other, key)
  if is_rounded(key) then return rounded_place(method, key, index, other) end
  local twin = twin_of(key)
  if key == nil then
    index.warn(NIL:format(index.name))
  elseif type(key) == "table" and not is_used(key, index, other) then
    index.warn(IDENTITY:format(index.name))
  elseif twin and is_used(twin, index, other) then
    index.warn(TYPES:format(index.name, type(key), type(twin)))
  end
  return place_of(key)
end

return index_keys
