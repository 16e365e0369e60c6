-- nginx logs an uncaught error that is not a string as "unknown reason". Iterator errors must stay
-- objects for programs that catch them, so their message is logged when they are raised.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local nginx_errors = {}

local ROOT = debug.getinfo(1, "S").source:match "^(.*)sediment/base/[^/]*$" or "@"
local ERRORS = debug.getinfo(errors.catch, "S").source

---@param source string
---@return boolean
local function is_library(source)
  if source:sub(1, #ROOT) ~= ROOT then return false end
  return source:sub(#ROOT + 1):gsub("^resty/", ""):find "^sediment[/.]" ~= nil
end

--- The library's own protected calls do not count, because they raise the error again. But its
--- background work, which no code of the program has called, logs its failures itself.
---@return boolean
local function is_caught()
  local level, protected, is_background = 2, false, false
  while true do
    local frame = debug.getinfo(level, "fS")
    if not frame then return protected or is_background end
    if protected and not is_library(frame.source) then return true end
    if frame.what ~= "C" then
      is_background = is_library(frame.source) and (protected or is_background)
    end
    level, protected = level + 1, frame.func == pcall or frame.func == xpcall
  end
end

--- Whether errors.catch gets the failure before the program does, and makes it a result.
---@return boolean
local function becomes_result()
  local level = 1
  repeat
    level = level + 1
    local frame = debug.getinfo(level, "f")
    if frame and frame.func == pcall then
      local caller = debug.getinfo(level + 1, "S")
      if not caller or not is_library(caller.source) then return false end
      if caller.source == ERRORS then return true end
    end
  until not frame
  return false
end

--- Does nothing outside nginx.
function nginx_errors.install()
  local ngx = rawget(_G, "ngx")
  if type(ngx) ~= "table" or not ngx.log then return end
  getmetatable(core.error("", "")).on_raise = function(failure)
    if becomes_result() then return end
    ngx.log(is_caught() and ngx.INFO or ngx.ERR,
      "sediment: ", failure.message, " (", failure.code, ")")
  end
end

return nginx_errors
