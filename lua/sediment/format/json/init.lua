-- JSON for `format = "json"`: a value that is decoded, edited and encoded keeps its other members.
--
-- Decoded values are plain tables and numbers. What those cannot express is noted for each decoded
-- table, for as long as it lives (serde/json/marks.lua). An integer that Lua would round is a
-- string of its digits. The encoder rejects what would not read back as it was written.
local lazy = require "sediment.base.lazy"

local check = require "sediment.base.check"
local decoder = require "sediment.format.json.decode"
local encoder = require "sediment.format.json.encode"
local lua_value = lazy.require "sediment.format.lua_value"

local json = {}

---@class sediment.json.settings
---@field keeps_floats? boolean 2.0 reads back as a float, whose products do not wrap
---@field sorts_members? boolean
---@field drops_nulls? boolean a null reads as nil, except in an array
---@field warn? fun(problem: string)

--- Wraps the only step of decoding that raises, so that a usual value needs no protected call.
---@alias sediment.json.guard fun(step: fun(value: any, key: any, detail: any): any): function

---@type sediment.json.guard
local function unguarded(step)
  return function(value, key, _, _, detail) return step(value, key, detail) end
end

--- The functions of a table. Both raise what they cannot convert.
---@param settings? sediment.json.settings
---@param guard? sediment.json.guard
---@return fun(text: string, key?: string, partition?: integer, offset?: integer): any decode
---@return fun(value: any): string encode
function json.new(settings, guard)
  settings = settings or {}
  return decoder(settings, guard or unguarded), encoder(settings)
end

--- The functions for views, which compare values by their text. So that must not depend on the
--- order in which a process finds the members of an object.
---@return fun(text: string): any decode
---@return fun(value: any): string encode
function json.new_sorted() return json.new { sorts_members = true, drops_nulls = true } end

local write = encoder {}

--- Converts the value of a record.
---@param value any
---@return string? text
---@return string? problem
function json.encode(value)
  local ok, text = pcall(write, value)
  if ok then return text end
  return nil, check.bare(text)
end

--- The reverse. It raises `invalid_record`.
---@type fun(text: string): any
json.decode = lazy.call(lua_value)

return json
