-- The records that a writer keeps in its overlay, because it cannot apply them to the file.
local backend = require "sediment.table.backend"

local overflow = {}

local RECORDS_MAX = 100000

--- Whether the records that the file lacks are few enough to keep in memory.
---@param tbl table
---@return boolean
function overflow.fits(tbl)
  local count = tbl.topic:partitions()
  if not count then return true end -- The overlay's update reports that failure.
  local missing = 0
  for p = 0, count - 1 do
    local start, log_end = tbl.log.bounds(tbl.topic, p)
    if not start or tbl.closed then return false end
    missing = missing + log_end - math.max(start, tbl.map:position(p) or 0)
  end
  return missing <= RECORDS_MAX
end

local function lacks_only(tbl, overlay, version)
  local missing = 0
  for p = 0, tbl.partitions - 1 do
    local own, filed = overlay.reading[p], tbl.map:position(p)
    local start, log_end, floor = tbl.log.bounds(tbl.topic, p)
    if not own then return false end
    if start ~= own.start or floor ~= own.purge_floor then return false end
    local expected_end = own.position
    if p == version.partition then expected_end = expected_end + 1 end
    if log_end ~= expected_end then return false end
    if own.checked < own.position then return false end
    if overlay.base and filed ~= own.base_position then return false end
    missing = missing + log_end - math.max(start, filed or 0)
  end
  return missing <= RECORDS_MAX and overlay.reading[version.partition].position == version.offset
end

--- Adds the caller's own record without reading it back. Returns false if an update is needed.
---@param tbl table
---@param key string
---@param version sediment.table.version
---@return boolean
function overflow.add(tbl, key, version)
  local overlay = tbl.overlay
  local is_in_use = overlay and overlay == tbl.source
  if not is_in_use or overlay.is_unusable then return false end
  if overlay.published_round ~= overlay.rounds then return false end
  if version.value ~= nil and type(version.value) ~= "string" then return false end
  if not version.value and tbl.partitions > 1 then return false end
  if overlay.base and select(3, tbl.map:count()) ~= overlay.build then return false end
  if overlay.key_removals ~= backend.key_removals(tbl) then return false end
  if not lacks_only(tbl, overlay, version) then return false end
  local p, position = version.partition, version.offset + 1
  local own, shown = overlay.reading[p], overlay.partitions[p]
  overlay:set(key, p, version)
  own.position, own.checked, own.is_empty = position, math.max(own.checked, position), false
  shown.position, shown.checked, shown.is_empty = position, own.checked, false
  return true
end

return overflow
