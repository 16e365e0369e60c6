-- The option `registry` of sediment.open. No message shows a value, since any may be a password.
local check = require "sediment.base.check"

local options = {}

---@class sediment.registry.endpoint
---@field url string without credentials or a final slash
---@field name string under which its schemas are saved
---@field is_named boolean the program chose the name
---@field user? string
---@field password? string
---@field ca? string
---@field timeout_ms integer

local TIMEOUT_MS, TIMEOUT_MAX_MS, TEXT_MAX = 10000, 3600000, 8192
local KNOWN = {
  url = "string", user = "string", password = "string", ca = "string", name = "string",
  timeout_ms = "number",
}

local function unescape(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

local function split(url)
  local scheme, authority, path = url:match "^(%a+)://([^/]*)(.*)$"
  scheme = scheme and scheme:lower()
  if scheme ~= "http" and scheme ~= "https" then
    return nil, "must begin with http:// or https://"
  end
  if path:find "://" then return nil, "must be a single URL" end
  if url:find "[%c ?#\\]" or path:find "@" then
    return nil, "has a space, ?, # or \\, or an @ after a /; percent-encode it"
  end
  local login, host = authority:match "^(.*)@(.*)$"
  host = (host or authority):lower()
  local bare = host:gsub(":%d+$", "")
  if not (bare:find "^[%w._-]+$" or bare:find "^%[[%x:.]+%]$") then
    return nil, "has an invalid host or port"
  end
  local parts = { url = scheme .. "://" .. host .. (path:match "^.*[^/]" or "") }
  if login then
    local user, password = login:match "^([^:]*):?(.*)$"
    parts.user, parts.password = unescape(user), unescape(password)
  end
  return parts
end

local function check_fields(given)
  if type(given) ~= "table" then return "table expected, got " .. type(given) end
  local problem = check.options_problem(given, KNOWN)
  if problem then return problem end
  for name, value in pairs(given) do
    if type(value) == "string" and (#value > TEXT_MAX or value:find("\0", 1, true)) then
      return ("%s: at most %d bytes without NUL expected"):format(name, TEXT_MAX)
    end
  end
  local ms = given.timeout_ms
  if ms and not (check.whole(ms) and ms >= 1 and ms <= TIMEOUT_MAX_MS) then
    return ("timeout_ms: an integer from 1 to %d expected"):format(TIMEOUT_MAX_MS)
  end
  if given.name and not given.name:find "^[!-~]+$" then
    return "name: ASCII text without spaces expected"
  end
  if not given.url then return "url is required" end
end

---@param given any
---@return sediment.registry.endpoint?
---@return string? problem
function options.parse(given)
  local problem = check_fields(given)
  if problem then return nil, problem end
  local parts, wrong = split(given.url)
  if not parts then return nil, "url " .. wrong end
  local user, password = given.user or parts.user, given.password or parts.password
  if password and not user then return nil, "password needs user" end
  return {
    url = parts.url, name = given.name or parts.url, is_named = given.name ~= nil, user = user,
    password = user and (password or ""), ca = given.ca,
    timeout_ms = math.floor(given.timeout_ms or TIMEOUT_MS),
  }
end

return options
