-- The mirrors that keep their status in a local store, for metrics and reports.
local check = require "sediment.base.check"

local mirrors = {}

---@class sediment.mirror_summary: sediment.mirror_status
---@field group string
---@field topic string of this store

-- The log is current even if the mirror has crashed, and its status is not.
---@param mirror sediment.mirror_summary
---@param positions sediment.group_position[]
local function measure(mirror, positions)
  local lag, oldest_ms = 0, nil
  for _, at in ipairs(positions) do
    if at.group == mirror.group then
      lag = lag + at.lag
      if at.timestamp then oldest_ms = math.min(at.timestamp, oldest_ms or at.timestamp) end
    end
  end
  mirror.lag, mirror.oldest_ms = lag, oldest_ms
end

--- Appends the mirrors from and to a topic to `list`, ordered by group.
---@param list sediment.mirror_summary[]
---@param groups table<string, sediment.group_status>
---@param topic string
---@param positions sediment.group_position[] in that topic
function mirrors.collect(list, groups, topic, positions)
  local found = {}
  for group, status in pairs(groups) do found[group] = status.mirrors and status.mirrors[topic] end
  for _, group in ipairs(check.sorted_keys(found)) do
    local mirror = found[group]
    mirror.group, mirror.topic = group, topic
    if mirror.role == "source" then measure(mirror, positions) end
    list[#list + 1] = mirror
  end
end

--- The age of the oldest unsent record: 0 without one, nil if it is unknown.
---@param mirror sediment.mirror_status
---@param now integer
---@return integer?
function mirrors.unsent_ms(mirror, now)
  if mirror.lag == 0 then return 0 end
  return mirror.oldest_ms and math.max(0, now - mirror.oldest_ms)
end

--- "to kafka://b:9092 requests"
---@param mirror sediment.mirror_status
---@return string
function mirrors.route(mirror)
  return (mirror.role == "source" and "to " or "from ") .. mirror.peer
end

local function is_in(state) return function(mirror) return mirror.state == state and 1 or 0 end end

local function unsent_seconds(mirror, now)
  local ms = mirrors.unsent_ms(mirror, now)
  return ms and ms / 1000
end

--- Each is { name, type, help, field or function(mirror, now) that returns the value or nil }.
mirrors.METRICS = {
  { "mirror_lag", "gauge", "Offsets of the source that are not mirrored yet.", "lag" },
  { "mirror_oldest_unsent_age_seconds", "gauge", "Age of the oldest unsent record; 0 without one.",
    unsent_seconds },
  { "mirror_success_timestamp_seconds", "gauge",
    "Time when the mirror last made progress or found nothing to do; 0 if it never has.",
    function(mirror) return (mirror.success_ms or 0) / 1000 end },
  { "mirror_records_total", "counter", "Records mirrored.", "records" },
  { "mirror_errors_total", "counter", "Failed attempts.", "errors" },
  { "mirror_lost_records_total", "counter",
    "Offsets that the source deleted before they were mirrored.", "lost" },
  { "mirror_dead_letters_total", "counter", "Records sent to the dead-letter topic.",
    "rejected" },
  { "mirror_warnings", "gauge", "Conditions that the mirror currently warns about.",
    function(mirror) return #(mirror.warnings or {}) end },
  { "mirror_running", "gauge", "1 if the mirror last reported that it runs.", is_in "running" },
  { "mirror_retrying", "gauge", "1 if the mirror is retrying after an error.", is_in "retrying" },
  { "mirror_failed", "gauge", "1 if an error has stopped the mirror.", is_in "failed" },
}

return mirrors
