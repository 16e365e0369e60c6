-- Finds the formats that a topic declares with its configs `format` and `key.format`.
local check = require "sediment.base.check"
local core = require "sediment.core"

local declared = {}

--- Returns nil for each part without a declaration, and for a topic that does not exist.
---@param store any
---@param name any
---@return string? format
---@return string? key_format
function declared.find(store, name)
  local is_name = type(name) == "string" and core.check_topic_name(name)
  if not (is_name and type(store) == "userdata" and check.is_local(store)) then return nil end
  local topic = core.peek_topic(store, name)
  if not topic then return nil end
  return core.declared_formats(topic)
end

return declared
