-- The header of a tombstone that a policy script has asked for. csrc/cleaner/expire.c writes it.
local policy_header = {}

--- Whether a record is a tombstone that the script of one topic has asked for. A copy of such a
--- tombstone in another topic keeps the tag of the first.
---@param tag string? the topic's; nil if its script has deleted nothing
---@param value string?
---@param headers table?
---@return boolean
function policy_header.marks(tag, value, headers)
  if value or not (tag and headers) then return false end
  return headers[1][1] == "sediment.policy" and headers[1][2] == tag
end

return policy_header
