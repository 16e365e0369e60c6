-- The header that marks the tombstone of an expiry. csrc/format/expired.h has the same rule.
-- topic/unmarked_expiries.lua recognizes the tombstones of releases before 0.5.0.
local expired = { NAME = "sediment.expired" }

--- The headers of such a tombstone. They must not be changed.
expired.HEADERS = { { expired.NAME } }

--- Whether a record is the marked tombstone of an expiry.
---@param value? string|false
---@param headers? table[]
---@return boolean
function expired.is_marked(value, headers)
  if value or not headers then return false end
  local first = headers[1]
  return first ~= nil and first[1] == expired.NAME
end

return expired
