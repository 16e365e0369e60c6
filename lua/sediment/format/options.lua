-- The options `format` and `key_format` of a topic's reads and appends, and of a queue. These calls
-- cannot wait for a schema.
local check = require "sediment.base.check"
local format = require "sediment.format"

local format_options = {}

local PARTS = { key_format = "key", format = "value" }
local NEEDS_SCHEMA = "only a consumer, a job or an in-memory table can read the format %s"

--- Returns what is wrong with the two options, if anything.
---@param options table
---@return string?
function format_options.problem(options)
  for option, part in pairs(PARTS) do
    local name = options[option]
    local problem = name ~= nil and format.problem(part, name)
    if format.is_described(check.keyword(name)) then problem = NEEDS_SCHEMA:format(name) end
    if problem then return option .. ": " .. problem end
  end
end

--- Returns a copy of the options without the two.
---@param options table
---@return table
function format_options.without(options)
  local rest = check.copy_with(options, "format")
  rest.key_format = nil
  return rest
end

return format_options
