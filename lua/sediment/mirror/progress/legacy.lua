-- The progress of release 0.3.0 does not say where its records are in the target, and an idle
-- mirror never learns that from a commit.
local landmark = require "sediment.mirror.landmark"
local record_size = require "sediment.topic.record_size"

local upgrade = {}

local function is_old(state)
  local has_read = false
  for _, place in pairs(state.partitions) do
    if place.samples then return false end
    has_read = has_read or place.last ~= nil
  end
  return has_read and state.records > 0
end

-- The timestamp of the last mirrored record, or else about when it was read.
local function last_ms(source, p, place)
  local log, ms = source.log, place.read_ms
  if p < source.count and log:earliest(p) <= place.last
    and place.last < log:latest(p) then
    for _, _, _, timestamp in log:records(p, place.last, place.last + 1) do ms = timestamp end
  end
  return ms
end

local function find_landmark(session, p, since_ms)
  local target, found = session.target, nil
  target:scan_uncommitted(p, function(offset, key, value, _, headers)
    session.pace(record_size(key, value, headers))
    if target:is_ours(headers) then
      found = landmark.text(p, offset, landmark.digest(key, value))
      session.target_check.ends[p] = offset + 1
    end
    return found
  end, since_ms)
  return found
end

--- Gives such a progress a landmark in a cluster's shared topic. If the topic has none of its
--- records, the result is that of Arrivals:missing.
---@param session sediment.mirror.session
---@param state sediment.mirror.progress
---@return integer?
function upgrade.missing(session, state)
  local target, is_trimmed = session.target, false
  local needs_landmark = target.is_cluster and target.source_id and not state.landmark
  if not (needs_landmark and is_old(state)) then return end
  local count = target.log:count()
  for p = 0, count - 1 do
    local place = state.partitions[p]
    state.landmark =
      place and place.last and find_landmark(session, p, last_ms(session.source, p, place))
    if state.landmark then return end
    is_trimmed = is_trimmed or target.log:earliest(p) > 0
  end
  if is_trimmed then return end
  for p = 0, count - 1 do
    state.landmark = find_landmark(session, p)
    if state.landmark then return end
  end
  return target.log:may_compact(0) and 0 or 1
end

return upgrade
