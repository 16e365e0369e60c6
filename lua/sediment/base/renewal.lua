-- The header with which `expire` marks its record, which repeats a value and is no new event. It
-- names the topic, because a copy elsewhere may lack the record that it repeats. It also has a
-- digest of the value, because a program may pass the headers along with a new one.
local bytes = require "sediment.base.bytes"
local core = require "sediment.core"
local last_header = require "sediment.base.last_header"

local renewal = { NAME = "sediment.renewal" }

local function digest_of(value) return core.digest("", { { key = value } }):sub(1, 8) end

--- The header's value.
---@param value string
---@param topic_id? string a cluster has none
---@return string
function renewal.mark(value, topic_id)
  return digest_of(value) .. (topic_id and bytes.hex(topic_id:sub(1, 4)) or "")
end

---@param headers? table[]
---@return string? mark
function renewal.header(headers) return last_header(headers, renewal.NAME) end

--- Returns the mark, if the record is a renewal.
---@param record { value: string?, headers: table[]? }
---@return string?
function renewal.of(record)
  local mark = record.value and renewal.header(record.headers)
  return mark and mark:sub(1, 8) == digest_of(record.value) and mark or nil
end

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
