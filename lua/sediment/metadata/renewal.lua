-- The header with which `expire` marks its record, which repeats a value and is no new event. It
-- has a digest of the value, because a program may pass the headers along with a new one.
local core = require "sediment.core"
local last_header = require "sediment.metadata.last_header"

local renewal = { NAME = "sediment.renewal" }

local function mark_of(value) return core.digest("", { { key = value } }):sub(1, 8) end

---@param headers? table[]
---@return string? mark
function renewal.header(headers) return last_header(headers, renewal.NAME) end

--- Whether the record is a renewal.
---@param record { value: string?, headers: table[]? }
---@return boolean
function renewal.of(record)
  local mark = record.value and renewal.header(record.headers)
  return mark ~= nil and mark == mark_of(record.value)
end

--- Returns the other headers, and then the mark if a value is given.
---@param headers? table[]
---@param value? string|false
---@return table[]?
function renewal.set(headers, value)
  local kept = {}
  for _, header in ipairs(headers or kept) do
    if header[1] ~= renewal.NAME then kept[#kept + 1] = header end
  end
  if value then kept[#kept + 1] = { renewal.NAME, mark_of(value) } end
  return kept[1] and kept
end

return renewal
