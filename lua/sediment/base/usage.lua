-- Usage errors of code that several methods reach, each from another depth.
local check = require "sediment.base.check"

local usage = {}

local LIBRARY = debug.getinfo(1, "S").source:match "^(.*)base.usage" or "@"

--- Raises at the program's line that has called into the library.
---@param message string
function usage.raise(message)
  local level = 1
  repeat
    level = level + 1
    local frame = debug.getinfo(level, "S")
  until not frame or frame.what ~= "C" and frame.source:sub(1, #LIBRARY) ~= LIBRARY
  error(message, level)
end

---@param method string
---@param argument? integer
---@param problem string
function usage.reject(method, argument, problem)
  local number = argument and (" #%d"):format(argument) or ""
  usage.raise(("bad argument%s to '%s' (%s)"):format(number, method, problem))
end

--- Takes the results of a pcall of the C module, and raises its usage error as that of `method`.
---@param method string
---@param ok boolean
---@return any ...
function usage.relay(method, ok, ...)
  if ok then return ... end
  if type((...)) ~= "string" then error(..., 0) end
  local head = ("bad argument to '%s'"):format(method)
  usage.raise((check.bare(...):gsub("^bad argument #%d+ to '[^']*'", head)))
end

--- The same for a pcall of that method itself, whose error numbers the argument correctly.
---@param method string
---@param ok boolean
---@return any ...
function usage.pass(method, ok, ...)
  if ok then return ... end
  if type((...)) ~= "string" then error(..., 0) end
  usage.raise((check.bare(...):gsub("^(bad argument #%d+ to )'%?'", "%1'" .. method .. "'")))
end

---@param method string
---@param argument? integer
---@param options any
---@param known table<string, string|true> the type of each option, or true if it is checked later
function usage.check_options(method, argument, options, known)
  local problem = check.options_problem(options, known)
  if problem then usage.reject(method, argument, problem) end
end

return usage
