-- Recognizes the values of a shared dict (docs/format.md), whose topic has no mark of its own.
local dict_values = {}

local FLUSHED, EARLIEST_MS = 1, 1e12
local STEPS, KEYS_PER_STEP = 16, 4 -- Each key may cost a page fault.
local EXPIRED = "warning: if the topic holds a shared dict, key '%s' has expired in it; read it "
  .. "with resty.sediment.dict"

dict_values.ADVICE = "it holds a shared dict, whose values are encoded and outlive their expiry; "
  .. "use resty.sediment.dict"

-- It is stricter than the dict's own parser, which accepts any notation of a number.
---@param value string
---@return number? expires 0 for never; nil unless a dict could have written the value
local function expiry_of(value)
  local expires = tonumber(value:match "^[snbl]:(%d+):%-?%d+:" or "")
  return expires and (expires <= FLUSHED or expires >= EARLIEST_MS) and expires or nil
end

--- Returns a warning if a dict would hide the value. It sets a later deadline, for get_stale.
--- Another program's value can look the same, so commands still print it.
---@param key string
---@param value string
---@param deadline? integer of the record
---@param now integer
---@return string?
function dict_values.warning(key, value, deadline, now)
  local expires = deadline and expiry_of(value)
  return expires and expires > 0 and expires <= now and EXPIRED:format(key) or nil
end

--- Judges by one value of a local shared table.
---@param tbl table
---@return boolean
function dict_values.are_in(tbl)
  if tbl.log.waits_on_network or not tbl.map then return false end
  local from, keys = 0, {}
  for _ = 1, STEPS do
    local count
    from, count = tbl.map:keys(from, "", keys, KEYS_PER_STEP)
    for i = 1, count or 0 do
      local value = tbl.map:entry(keys[i])
      if value then return expiry_of(value) ~= nil end
    end
    if not from then break end
  end
  return false
end

return dict_values
