-- What plain Lua values cannot say about the JSON that they were decoded from. Every decoder notes
-- it here, so that a table with format = "json" writes such a value back unchanged.
local core = require "sediment.core"

local loaded = package.loaded -- A host may hide `package` later.

local function weak() return setmetatable({}, { __mode = "k" }) end

local marks = {
  ---@type table<table, true>
  arrays = weak(),
  --- Marks an array too, for a decoder that cannot fill `arrays`.
  array_meta = core.array_meta,
  --- Whether a program may hold such an array. Otherwise a checkpoint need not search for one.
  uses_array_meta = false,
  ---@type table<table, table<any, string>> by table and key, the integers that were read as strings
  digits = weak(),
  ---@type table<table, table<any, string>> the real strings of those tables
  quoted = weak(),
  ---@type table<table, table<any, sediment.json.spelling>> the numbers that Lua spells differently
  spellings = weak(),
  ---@type table<table, table<number, sediment.long_decimal>> by table and number
  decimals = weak(),
}

--- The metatable by which OpenResty's lua-cjson knows an array. Decoded arrays get it, or a handler
--- that answers with `cjson.encode(row)` would turn [] into {}.
---@return table? nil if the program does not use that library
function marks.cjson_array_meta()
  -- A handler in nginx may load it only after its first read.
  if rawget(_G, "ngx") then pcall(require, "cjson") end
  local cjson = loaded.cjson or loaded["cjson.safe"]
  return type(cjson) == "table" and rawget(cjson, "array_mt") or nil
end

--- Notes which strings of a table stand for integers.
---@param t table
---@param digits table<any, string>
function marks.set_digits(t, digits)
  local strings = {}
  for key, item in pairs(t) do
    if type(item) == "string" and #item > 15 and not digits[key] then strings[key] = item end
  end
  marks.digits[t], marks.quoted[t] = digits, strings
end

--- Notes how the number `t[key]` was written.
---@param t table
---@param key any
---@param text string|false false if a repeated name has replaced that number
function marks.set_spelling(t, key, text)
  local spelled = marks.spellings[t] or {}
  marks.spellings[t], spelled[key] = spelled, text and { value = t[key], text = text } or nil
end

return marks
