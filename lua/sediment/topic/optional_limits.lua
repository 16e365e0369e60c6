-- A hosted cluster may reject configs that Sediment prefers. Those that only tune are left out.
local check = require "sediment.base.check"

local MAX_ATTEMPTS = 32 -- every combination of a kv's five
local DAY_MS = 24 * 3600 * 1000

local TUNING = {
  "segment.bytes", "max.message.bytes", "flush.ms", "max.compaction.lag.ms", "delete.retention.ms",
  "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "segment.ms", "segment.jitter.ms",
  "segment.index.bytes", "index.interval.bytes", "flush.messages", "file.delete.delay.ms",
}
-- Above Kafka's default, these retain records that readers may need.
local TUNES_UP_TO = { ["delete.retention.ms"] = DAY_MS, ["min.compaction.lag.ms"] = 0 }

-- Returns the keys that may be left out. If the rejection names exactly one, returns only that.
local function suspects(config, rejection, optional)
  local keys, named = {}, {}
  for _, name in ipairs(optional) do
    local key = config[name] and name or name:gsub("%.", "_")
    local value, limit = config[key], TUNES_UP_TO[name]
    if value and (not limit or (tonumber(value) or math.huge) <= limit) then
      keys[#keys + 1] = key
      if rejection:find(name, 1, true) then named[#named + 1] = key end
    end
  end
  return #named == 1 and named or keys
end

local function optional_names(required, preferences)
  local names = {}
  for _, name in ipairs(TUNING) do
    if name ~= required then names[#names + 1] = name end
  end
  for _, name in ipairs(preferences or {}) do names[#names + 1] = name end
  return names
end

-- INVALID_CONFIG is raised as a usage error, which names the request.
local function rejection_of(ok, result, message, code)
  if ok then return code == "policy" and message end
  if type(result) ~= "string" then return false end
  return (result:find "create topic '" or result:find "configure topic '") and result
end

--- Calls `define` with the configs, and after a rejection with fewer, the largest sets first. If
--- none is accepted, the failure is that of an attempt without any tuning config.
---@param config table<string, any> none of them may be the user's own choice
---@param define fun(config: table): any, string?, string?
---@param required? string a tuning config that must stay
---@param preferences? string[] other configs that may be left out
---@return any result, string? message, string? code
return function(config, define, required, preferences)
  local optional = optional_names(required, preferences)
  local queue, seen = { config }, {}
  local bare = config
  for _, key in ipairs(suspects(config, "", optional)) do bare = check.copy_with(bare, key, nil) end
  for i = 1, MAX_ATTEMPTS - 1 do
    local given = queue[i]
    if #suspects(given, "", optional) == 0 then break end
    local ok, result, message, code = pcall(define, given)
    local rejection = rejection_of(ok, result, message, code)
    if not (ok or rejection) then error(result, 0) end
    if not rejection then return result, message, code end
    for _, key in ipairs(suspects(given, rejection, optional)) do
      local fewer = check.copy_with(given, key, nil)
      local id = table.concat(suspects(fewer, "", optional), " ")
      if not seen[id] then queue[#queue + 1] = fewer end
      seen[id] = true
    end
  end
  return define(bare)
end
