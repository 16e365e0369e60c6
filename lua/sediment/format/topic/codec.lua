-- Converts between a topic's bytes and the keys and values of a program.
local check = require "sediment.base.check"
local declared_json = require "sediment.format.declared_json"
local errors = require "sediment.base.errors"
local format = require "sediment.format"
local format_options = require "sediment.format.options"
local json = require "sediment.format.json"
local usage = require "sediment.base.usage"

local codec = {}

--- Each function raises what it cannot convert. A part without a format has `false`.
---@class sediment.format.codec
---@field format string|false
---@field key_format string|false
---@field encode_key function|false
---@field decode_key function|false
---@field encode_value function|false
---@field decode_value function|false

local MISFIT = '%s: %s; pass %s = "string" to read its bytes'

local pcall, type = pcall, type
local decode_json, encode_json = json.new()

---@type sediment.format.codec
codec.NONE = {
  key_format = false, encode_key = false, decode_key = false,
  format = false, encode_value = false, decode_value = false,
}

-- ---- choosing the formats ----

local function encoder_of(of)
  return function(given)
    local bytes, problem = of.encode(given)
    return bytes or error(problem, 0)
  end
end

local function set_keys(self, name)
  local of = name ~= "string" and format.new("key", name)
  self.key_format = of and name
  self.encode_key, self.decode_key = of and encoder_of(of), of and of.text
end

local function set_values(self, name, is_declared)
  self.format = name ~= "string" and name
  if name == "json" then
    self.encode_value = is_declared and declared_json(encode_json) or encode_json
    self.decode_value = decode_json
    return
  end
  local of = self.format and format.new("value", name)
  self.encode_value, self.decode_value = of and encoder_of(of), of and of.value
end

local function derive(base, value_name, key_name, is_declared)
  local self = check.copy_with(base, "key_format", base.key_format)
  if key_name then set_keys(self, key_name) end
  if value_name then set_values(self, value_name, is_declared) end
  return self
end

local of_declarations = {}

--- The codec of a topic that declares these formats.
---@param value_name? string
---@param key_name? string
---@return sediment.format.codec
function codec.declared(value_name, key_name)
  local id = (value_name or "") .. " " .. (key_name or "")
  of_declarations[id] = of_declarations[id] or derive(codec.NONE, value_name, key_name, true)
  return of_declarations[id]
end

--- Lets the options of a call override a codec.
---@param base sediment.format.codec
---@param method string
---@param argument integer the position of the options
---@param options any
---@return sediment.format.codec
---@return any options without the formats
function codec.override(base, method, argument, options)
  if type(options) ~= "table" then return base, options end
  if options.format == nil and options.key_format == nil then return base, options end
  local problem = format_options.problem(options)
  if problem then usage.reject(method, argument, problem) end
  local self = derive(base, check.keyword(options.format), check.keyword(options.key_format))
  return self, format_options.without(options)
end

-- ---- converting ----

--- Returns the bytes of a key or a value, or raises a usage error.
---@param encode function|false
---@param given any
---@param method string
---@param argument integer
---@param name string of the part, for the message
---@param index? any of its record in a batch
---@return any
function codec.encode(encode, given, method, argument, name, index)
  if not encode or type(given) == "nil" then return given end -- A NULL pointer equals nil.
  local ok, bytes = pcall(encode, given)
  if ok then return bytes end
  if type(bytes) ~= "string" then error(bytes, 0) end
  if index then name = ("record %s: %s"):format(tostring(index), name) end
  usage.reject(method, argument, name .. ": " .. check.bare(bytes))
end

--- Call it when a decoder has raised an error. The named format says what is wrong with the bytes.
---@param self sediment.format.codec
---@param part "key"|"value"
---@param bytes string
---@param raised any
---@param place string where the record is
function codec.fail(self, part, bytes, raised, place)
  local option = part == "key" and "key_format" or "format"
  local _, problem, code = errors.catch(format.new(part, self[option]).value, bytes)
  if not code then error(raised, 0) end -- It is not the record's fault, as with an interrupt.
  errors.fail(code, MISFIT, place, problem, option)
end

return codec
