-- --key-format and --value-format.
local call = require "sediment.admin.call"
local check = require "sediment.base.check"
local format = require "sediment.format"

local formats = {}

local BINARY = "int32, int64, double, hex, base64"
local HELP = {
  key = "How keys are stored: " .. BINARY .. ", window:FORMAT, session:FORMAT",
  value = "How values are stored: " .. BINARY,
}
local READ_ONLY = { key = ", connect or registry.", value = ", connect, debezium or registry." }

--- Adds the option for keys or for values.
---@param command table
---@param part "key"|"value"
---@param writes? boolean
function formats.define(command, part, writes)
  local option = ("--%s-format"):format(part)
  local help = HELP[part] .. (writes and "." or READ_ONLY[part])
  command:option(option, help):argname("FORMAT"):convert(function(word)
    local problem, name = format.problem(part, word), check.keyword(word)
    if not problem and writes and format.is_described(name) then
      problem = ("the format %s cannot be written"):format(name)
    end
    if problem then return nil, option .. ": " .. problem end
    return name
  end)
end

--- Returns a function from text to bytes, which raises an error object with the code.
---@param name? string a format that can be written
---@param what string for messages
---@param code string
---@return fun(text: string?): string?
function formats.encoder(name, what, code)
  local encode = name and format.new(name).encode
  return function(text)
    if not (encode and text) then return text end
    local bytes, problem = encode(text)
    if not bytes then call.fail(code, "%s: %s", what, problem) end
    return bytes
  end
end

return formats
