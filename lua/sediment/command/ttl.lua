-- The option --ttl. A number without a unit is milliseconds here, but seconds in Redis and etcd.
local core = require "sediment.core"
local notices = require "sediment.command.notices"
local text = require "sediment.command.text"
local units = require "sediment.admin.units"

local ttl = {}

local MINUTE_MS, YEAR_MS = 60000, 365 * 86400000

---@param word string
---@return { ms: integer, is_bare: boolean }?
---@return string? message
local function parse(word)
  local ms, problem = core.ttl_ms(word)
  local is_bare = tonumber(word) ~= nil or not word:find "%a"
  if ms and is_bare and ms > YEAR_MS and ms % YEAR_MS ~= 0 and notices.as_time(ms) then
    problem = ("this is the time %s; pass a duration, such as 30m"):format(text.time(ms))
  end
  if not problem then return { ms = ms, is_bare = is_bare } end
  return nil, ("--ttl '%s': %s"):format(text.escaped(word), problem:gsub("; false.*", ""))
end

--- Sets `ttl` in the command line, in milliseconds.
---@param command table
---@param description string
function ttl.define(command, description)
  local option = command:option("--ttl", description .. " A number without a unit is milliseconds.")
  option:argname("DURATION"):convert(parse):action(function(given, _, parsed)
    given.ttl, given.is_ttl_bare = parsed.ms, parsed.is_bare
  end)
end

--- Says how a number without a unit was read.
---@param given table
function ttl.explain(given)
  local ms = given.ttl
  if not given.is_ttl_bare then return end
  local duration = ms < MINUTE_MS and ("%g s"):format(ms / 1000) or units.duration(ms)
  local warning = "warning: --ttl %.0f is read as milliseconds, so keys expire after %s "
    .. "(%.0fs means seconds)"
  text.complain("sediment " .. given.command, warning:format(ms, duration, ms))
end

return ttl
