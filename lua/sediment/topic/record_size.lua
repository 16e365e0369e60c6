-- The size of a record for every bound in bytes: polls, copy batches and pacing.

-- Upper bounds of the framing, so that empty records and empty headers count too. A record may be
-- alone in its batch, so its share includes a batch header.
local RECORD_OVERHEAD, HEADER_OVERHEAD = 100, 10

---@param key? string
---@param value? string
---@param headers? { [1]: string, [2]: string? }[]
---@return integer bytes at least the size of the uncompressed record in the log
return function(key, value, headers)
  local size = RECORD_OVERHEAD + (key and #key or 0) + (value and #value or 0)
  if not headers then return size end
  for i = 1, #headers do
    local header = headers[i]
    size = size + HEADER_OVERHEAD + #header[1] + #(header[2] or "")
  end
  return size
end
