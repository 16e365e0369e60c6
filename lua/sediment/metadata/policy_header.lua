-- The header of a tombstone that a policy script has asked for. csrc/cleaner/expire.c writes it.
local policy_header = {}

--- Whether a record is such a tombstone.
---@param value string?
---@param headers table?
---@return boolean
function policy_header.marks(value, headers)
  return not value and headers ~= nil and headers[1][1] == "sediment.policy"
end

return policy_header
