-- Creates the topic for a job's or a mirror's dead letters, or for late records. These may be the
-- only copies of their records, so no default of the store must delete them.
local check = require "sediment.base.check"
local optional_limits = require "sediment.topic.optional_limits"

local set_aside = {}

--- The configs that keep such a topic's records.
set_aside.CONFIGS = {
  ["cleanup.policy"] = "delete", ["retention.ms"] = -1, ["retention.bytes"] = -1,
  ["policy.script"] = "",
}

local LIMITS = { "retention.ms", "retention.bytes" }

--- Calls `define` with the configs of such a topic. A cluster that rejects an unlimited retention
--- applies its own default instead.
---@param define fun(config: table): any, string?, string? as store:topic
---@param given table<string, any> configs that take precedence, such as those of a script
---@param is_cluster? boolean
---@return any topic, string? message, string? code
function set_aside.create(define, given, is_cluster)
  local keeping = check.copy_with(set_aside.CONFIGS, "policy.script", not is_cluster and "" or nil)
  for key in pairs(given) do keeping[key:gsub("_", ".")] = nil end
  local function define_with(accepted)
    local config = {}
    for key, value in pairs(accepted) do config[key] = value end
    for key, value in pairs(given) do config[key] = value end
    return define(config)
  end
  if not is_cluster then return define_with(keeping) end
  return optional_limits(keeping, define_with, nil, LIMITS)
end

return set_aside
