-- What keeps a topic from growing until the disk is full.
local core = require "sediment.core"
local limit_of = require("sediment.topic.shortened_retention").limit_of
local units = require "sediment.admin.units"

local limit = { NONE = "no limit" }

local FOREVER = 2 ^ 53

--- On an event topic, a default script deletes only by its `segment` function.
---@param topic sediment.topic
---@param name string the script's, or ""
---@return boolean
local function may_delete(topic, name)
  if name == "" then return false end
  if core.script_removes_events(topic) then return true end
  local script = core.store_of(topic):policy(name)
  if not script then return false end
  local is_valid, _, asks_segments = core.check_policy(name, script)
  return is_valid == true and asks_segments == true
end

--- Returns the topic's retention, such as "30d, 1 GB", or else what deletes its records, or NONE.
---@param topic sediment.topic
---@param config table<string, any> the topic's
---@return string
function limit.describe(topic, config)
  local ms, bytes = limit_of(config, "retention.ms"), limit_of(config, "retention.bytes")
  local parts = {}
  if ms < FOREVER then table.insert(parts, units.duration(ms)) end
  if bytes < FOREVER then table.insert(parts, units.size(bytes)) end
  if parts[1] then return table.concat(parts, ", ") end
  if config["cleanup.policy"]:find "compact" then return "compaction" end
  if may_delete(topic, config["policy.script"] or "") then return "policy script" end
  return limit.NONE
end

return limit
