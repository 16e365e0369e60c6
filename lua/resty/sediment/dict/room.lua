-- Enforces max_keys. Expired keys stay in the table for get_stale, so a full dict searches for
-- them. The search has a budget, or a flood of rejected writes would each scan the whole table.
local room = {}

local KEYS_PER_MS, MOST_KEYS, KEYS_PER_REMOVAL = 100, 10000, 16

---@class resty.sediment.dict.search
---@field from integer where map:keys continues
---@field budget number how many keys may be examined
---@field time number when the budget was last raised

---@param handle resty.sediment.dict.handle
---@return integer
function room.free(handle) return math.max(0, handle.dict.max_keys - handle.tbl:count()) end

local function resume(handle, now)
  local search = handle.search or { from = 0, budget = MOST_KEYS, time = now }
  local earned = math.abs(now - search.time) * KEYS_PER_MS
  search.budget, search.time = math.min(MOST_KEYS, search.budget + earned), now
  handle.search = search
  return search
end

--- Returns whether another key fits, after removing expired ones if necessary.
---@param handle resty.sediment.dict.handle
---@param now number
---@param remove_expired fun(handle: resty.sediment.dict.handle, key: string, now: number): boolean
---@return boolean
function room.make(handle, now, remove_expired)
  if room.free(handle) > 0 or not handle.tbl.writable then return true end
  local search, keys = resume(handle, now), {}
  local start, has_wrapped = search.from, false
  while search.budget > 0 and not (has_wrapped and search.from >= start) do
    -- Unlike `pairs`, this also lists the keys whose tombstones are due, which still count.
    local following, count = handle.tbl.map:keys(search.from, "", keys)
    if following == false then return false end
    search.from, search.budget = following or 0, search.budget - count - 1
    for i = 1, count do
      if remove_expired(handle, keys[i], now) then
        search.budget = search.budget + KEYS_PER_REMOVAL
      end
    end
    if room.free(handle) > 0 then return true end
    if not following and has_wrapped then break end
    has_wrapped = has_wrapped or not following
  end
  return false
end

--- Lets the next search run at once, because many keys have just expired.
---@param handle resty.sediment.dict.handle
function room.reset(handle) handle.search = nil end

return room
