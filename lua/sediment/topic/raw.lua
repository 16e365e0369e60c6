-- The library's own access to the stored bytes, whatever formats a topic declares.
local check = require "sediment.base.check"

local raw = {}

--- As store:topic, but the handle neither encodes nor decodes.
---@param store any
---@param name string
---@param config? table
---@return sediment.topic?, string?, string?
function raw.topic(store, name, config) return store:topic(name, config) end

--- Returns a copy of the options of a table, a consumer or a queue, in which each format that they
--- do not name is "string".
---@param given? table
---@return table
function raw.options(given)
  local options = check.copy_with(given or {}, "key_format", given and given.key_format or "string")
  if not (options.format or options.decode) then options.format = "string" end
  return options
end

return raw
