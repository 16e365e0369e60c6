-- The header with which `expire` marks its record, which repeats a value and is no new event. Its
-- value identifies the topic, because a copy elsewhere may lack the record that it repeats.
local bytes = require "sediment.base.bytes"
local last_header = require "sediment.base.last_header"

local renewal = { NAME = "sediment.renewal" }

local last_id, last_mark

--- The header's value.
---@param topic_id? string a cluster has none
---@return string
function renewal.mark(topic_id)
  if not topic_id then return "" end
  if topic_id ~= last_id then last_id, last_mark = topic_id, bytes.hex(topic_id:sub(1, 4)) end
  return last_mark
end

--- Returns the mark, if the record is a renewal.
---@param headers? table[]
---@return string?
function renewal.of(headers) return last_header(headers, renewal.NAME) end

--- Returns the other headers, and then the mark if one is given.
---@param headers? table[]
---@param mark? string|false
---@return table[]?
function renewal.set(headers, mark)
  local kept = {}
  for _, header in ipairs(headers or kept) do
    if header[1] ~= renewal.NAME then kept[#kept + 1] = header end
  end
  if mark then kept[#kept + 1] = { renewal.NAME, mark } end
  return kept[1] and kept
end

return renewal
