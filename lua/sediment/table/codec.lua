-- Converts between a record's bytes and the value that a table returns.
local core = require "sediment.core"
local shown_key = require "sediment.table.shown_key"

local codec = {}

-- Given a second argument, tonumber takes it as the base, and cjson rejects it.
local function takes_one_argument(decode)
  if decode == tonumber then return true end
  for _, name in ipairs { "cjson", "cjson.safe" } do
    local module = package.loaded[name]
    if type(module) == "table" and core.same_c_function(decode, module.decode) then return true end
  end
  return false
end

-- Programs compare what they raise with error(message, 0), so that stays as it is.
local function classify(failure)
  local raiser = debug.getinfo(2, "f")
  local exact = type(failure) ~= "string"
    or (raiser and raiser.func == error and not failure:find ":%d+: ")
  return { failure = failure, exact = exact }
end

---@param topic string
---@param decode function
---@return fun(value: string, key: string, partition: integer, offset: integer): any
local function decoder(topic, decode)
  -- Without a Lua caller, error(message, 2) would have no position and look like level 0.
  local call = takes_one_argument(decode) and function(value) return (decode(value)) end
    or function(value, key) return (decode(value, key)) end
  return function(value, key, partition, offset)
    local ok, result = xpcall(call, classify, value, key)
    if ok then return result end
    if type(result) ~= "table" then error(result, 0) end -- Memory errors skip the handler.
    if result.exact then error(result.failure, 0) end
    local failure = result.failure:gsub("^.-sediment/table/codec%.lua:%d+: ", "")
    error(("%s (while decoding topic '%s', partition %d, offset %.0f, key %s)"):format(
      failure, topic, partition, offset, shown_key(key)), 0)
  end
end

local function loses_digits(value)
  if type(value) == "number" then return tonumber(("%.14g"):format(value)) ~= value end
  if type(value) ~= "table" then return false end
  for key, item in next, value do
    if loses_digits(item) or loses_digits(key) then return true end
  end
  return false
end

local function all_digits(number) return core.key(number) or ("%.17g"):format(number) end

-- lua-cjson rounds numbers to 14 digits, which would corrupt ids and microsecond timestamps.
local function encode_exactly(json, value)
  local text = json.encode(value) -- This also rejects cycles.
  if not loses_digits(value) then return text end
  if type(value) == "number" then return all_digits(value) end
  local items, is_array, last = {}, text:sub(1, 1) == "[", 0
  for key, item in next, value do
    if not is_array then
      local name = type(key) == "number" and all_digits(key) or key
      items[#items + 1] = json.encode(name) .. ":" .. encode_exactly(json, item)
    elseif type(key) == "number" then
      last = math.max(last, key)
    end
  end
  for i = 1, last do items[i] = encode_exactly(json, value[i]) end
  return (is_array and "[%s]" or "{%s}"):format(table.concat(items, ","))
end

local tointeger = rawget(math, "tointeger")

-- lua-cjson returns floats, so on Lua 5.4 a stored 5 would print as "5.0".
local function with_integers(value)
  if type(value) == "number" then return math.abs(value) < 2 ^ 53 and tointeger(value) or value end
  if type(value) == "table" then
    for key, item in next, value do value[key] = with_integers(item) end
  end
  return value
end

---@class sediment.table.codec
---@field decode function|false
---@field encode function|false

---@param topic string
---@param options table
---@return sediment.table.codec? codec
---@return string? message
---@return string? code
function codec.new(topic, options)
  if options.format ~= "json" then
    return { decode = options.decode and decoder(topic, options.decode) or false, encode = false }
  end
  local found, cjson = pcall(require, "cjson")
  if not found then return nil, 'format = "json" needs lua-cjson; install it', "unsupported" end
  local json = cjson.new() -- The program's settings must not change what is stored.
  if json.decode_array_with_array_mt then json.decode_array_with_array_mt(true) end
  local function decode(text) return with_integers(json.decode(text)) end
  return {
    decode = decoder(topic, tointeger and decode or json.decode),
    encode = function(value) return encode_exactly(json, value) end,
  }
end

return codec
