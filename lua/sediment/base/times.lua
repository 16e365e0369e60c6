-- The rule that a time from 1e9 to 1e10 is in seconds, and so a usage error.
-- csrc/lua_common/times.c applies it to the arguments of the C modules.
local check = require "sediment.base.check"
local mistakes = require "sediment.base.mistakes"

local times = {}

local IN_SECONDS = "%.0f is in seconds, but times are milliseconds; multiply it by 1000, or use "
  .. "sediment.now()"

--- No time from here on is taken for seconds.
times.SECONDS_END = 1e10

--- True for the years 2001 to 2286 in seconds, which all fall into early 1970 as milliseconds.
---@param time any
---@return boolean
function times.is_in_seconds(time)
  return type(time) == "number" and time < times.SECONDS_END and time >= 1e9
end

--- Returns the usage error for a time in seconds, or nil.
---@param name string of the argument
---@param time any
---@return string?
function times.problem(name, time)
  time = check.position(time)
  if not times.is_in_seconds(time) then return nil end
  return name .. ": " .. mistakes.note(IN_SECONDS:format(math.floor(time)))
end

--- Exempts a time that is known to be milliseconds, such as a stored one or a parsed date, from the
--- rule. Use the result only as an argument: it need not be a number.
---@param ms any
---@return any
function times.exact(ms) return times.is_in_seconds(ms) and { ms = ms } or ms end

--- The number in an argument that may come from `exact`, or be a string of digits.
---@param time any
---@return any
function times.ms_of(time) return type(time) == "table" and time.ms or check.position(time) end

return times
