-- The header with which a mirror marks the records that it writes with its source id.
local last_header = require "sediment.metadata.last_header"

local source_header = { NAME = "sediment.source" }

--- The id of the source that has mirrored a record.
---@param headers? table[]
---@return string?
function source_header.id(headers) return last_header(headers, source_header.NAME) end

--- Returns a record's other headers, or nil if it has none.
---@param headers? table[]
---@return table[]?
function source_header.without(headers)
  local kept = {}
  for _, header in ipairs(headers or {}) do
    if header[1] ~= source_header.NAME then kept[#kept + 1] = header end
  end
  return kept[1] and kept
end

return source_header
