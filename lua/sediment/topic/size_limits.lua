-- Raises a topic's size limits, so that a record that the library must write fits.
local MIB, BATCH_MAX = 1024 * 1024, 2147483647

---@param topic sediment.topic
---@param size integer as from topic/record_size.lua
---@param on_raised fun(config: string, old: any, new: integer)
---@return true? ok, string? message, string? code
return function(topic, size, on_raised)
  -- The margin covers a codec that expands incompressible data.
  local needed = math.min(BATCH_MAX, math.ceil(size * 1.25 / MIB) * MIB)
  for _, name in ipairs { "max.message.bytes", "segment.bytes" } do
    -- A derived segment.bytes rises with max.message.bytes, and so stays derived.
    local config, message, code = topic:config()
    if not config then return nil, message, code end
    if config[name] < needed then
      local done
      done, message, code = topic:alter { [name] = needed }
      if not done then return nil, message, code end
      on_raised(name, config[name], needed)
    end
  end
  return true
end
