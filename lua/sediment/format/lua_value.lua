-- Converts JSON text into the Lua values that the formats return.
local core = require "sediment.core"
local long_decimals = require "sediment.serde.json.long_decimals"
local marks = require "sediment.serde.json.marks"
local reject = require("sediment.changelog.text").reject

local NULL, ARRAY = core.null, marks.cjson_array_meta() or marks.array_meta
local WORDS = { ["true"] = true, ["false"] = false, null = NULL }
local NOT_FINITE = { NaN = 0 / 0, Infinity = math.huge, ["-Infinity"] = -math.huge }
local NONE = {}
local number_type = rawget(math, "type")

-- Whether a JSON table needs the text to write the number back. Short decimals take no formatting.
local function needs_spelling(n, text)
  local size = math.abs(n)
  if #text <= 15 and size >= 1e-4 and size % 1 ~= 0 and not text:find "[eE]" then
    return text:byte(-1) == 48 -- "0"
  end
  return size >= 2 ^ 53 or core.number_text(n) ~= text
end

-- An integer that this Lua would round stays a string of its digits. The second result is whether
-- the number's spelling must be noted.
local function number_of(text, schema)
  local n = tonumber(text) or reject "the JSON has a number that cannot be read"
  ---@cast n number
  if text:find "[.eE]" then return n, needs_spelling(n, text) end
  local is_exact = number_type and number_type(n) == "integer" or math.abs(n) < 2 ^ 53
  if is_exact then return n, text == "-0" end
  if schema.type == "double" or schema.type == "float" then return n, true end
  return text
end

local function string_of(text, schema)
  local s = core.json_unquote(text) or reject "the JSON has an unpaired surrogate"
  if schema.type == "bytes" and not schema.name then return core.from_base64(s) or s end
  return (schema.type == "double" or schema.type == "float") and NOT_FINITE[s] or s
end

local fields_by_name = setmetatable({}, { __mode = "k" })

local function fields_of(schema)
  if type(schema.fields) ~= "table" then return NONE end
  local fields = fields_by_name[schema]
  if fields then return fields end
  fields = {}
  for _, field in ipairs(schema.fields) do
    if type(field) == "table" then fields[field.field or false] = field end
  end
  fields_by_name[schema] = fields
  return fields
end

local function convert(text, schema)
  if type(schema) ~= "table" then schema = NONE end
  local first = text:sub(1, 1)
  if first == '"' then return string_of(text, schema) end
  if WORDS[text] ~= nil then return WORDS[text] end
  if first ~= "{" and first ~= "[" then return number_of(text, schema) end
  local names, texts, result, fields = {}, {}, {}, fields_of(schema)
  core.json_scan(text, 1, names, texts)
  local digits, has_spellings
  for i, member in ipairs(texts) do
    local name = names[i]
    local value, is_spelled =
      convert(member, name and (fields[name] or schema.values) or schema.items or NONE)
    if value == member then
      digits = digits or {}
      digits[name or i] = value
    end
    local replaces = has_spellings and result[name or i] ~= nil
    result[name or i] = value
    if is_spelled or replaces then
      marks.set_spelling(result, name or i, is_spelled and member or false)
      has_spellings = true
    end
  end
  if digits then marks.set_digits(result, digits) end
  if has_spellings then long_decimals.note(result) end
  if first ~= "[" then return result end
  marks.uses_array_meta = true
  return setmetatable(result, ARRAY)
end

local function trimmed(text)
  local first = text:find "[^ \t\r\n]" or 1
  local after, at, expected = core.json_scan(text, first)
  if not after then reject("invalid JSON: %s expected at byte %d", expected, at) end
  if text:find("[^ \t\r\n]", after) then reject "invalid JSON: there is text after the value" end
  return text:sub(first, after - 1)
end

--- Raises an error object unless the text is JSON.
---@param text string
---@param schema? table Kafka Connect's, which tells bytes from strings
---@return any
return function(text, schema)
  if core.json_scan(text, 1) ~= #text + 1 then text = trimmed(text) end
  if not schema then -- The tables' decoder differs only in what it defers or rejects.
    local value, deferred = core.json_read(text, NULL, ARRAY, marks.arrays, marks.spellings, true)
    if text:find("[", 1, true) then marks.uses_array_meta = true end
    if not deferred then return value end
  end
  return (convert(text, schema or NONE))
end
