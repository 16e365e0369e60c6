-- Durations, sizes and times in the notation that configs and --from accept.
local units = {}

local LAST_MS = 253402300799999 -- the end of the year 9999
local DURATIONS =
  { { 86400000, "d" }, { 3600000, "h" }, { 60000, "m" }, { 1000, "s" }, { 1, "ms" } }
local SIZES = { "B", "kB", "MB", "GB", "TB", "PB" }

--- The two largest units, such as "6d23h".
---@param ms number
---@return string
function units.duration(ms)
  if ms < 0 or ms > LAST_MS then return "unlimited" end
  for i, unit in ipairs(DURATIONS) do
    if ms >= unit[1] then
      local smaller = DURATIONS[i + 1]
      local rest = smaller and math.floor(ms % unit[1] / smaller[1]) or 0
      return math.floor(ms / unit[1]) .. unit[2] .. (rest > 0 and rest .. smaller[2] or "")
    end
  end
  return "0"
end

---@param bytes? number
---@return string
function units.size(bytes)
  if not bytes or bytes < 0 then return "unlimited" end
  local i = 1
  while bytes >= 1000 and SIZES[i + 1] do
    bytes, i = bytes / 1000, i + 1
  end
  return ("%.1f"):format(bytes):gsub("%.0$", "") .. " " .. SIZES[i]
end

---@param ms number
---@return string
function units.time(ms)
  if ms < 0 then return "an unknown time" end
  return tostring(os.date("!%Y-%m-%dT%H:%M:%SZ", math.floor(math.min(ms, LAST_MS) / 1000)))
end

---@param ratio number
---@return string
function units.percent(ratio) return ("%.1f"):format(ratio * 100):gsub("%.0$", "") .. "%" end

--- A duration in whole seconds.
---@param ms number
---@return string
function units.age(ms) return ms < 1000 and "0s" or units.duration(math.floor(ms / 1000) * 1000) end

return units
