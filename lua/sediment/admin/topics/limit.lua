-- What keeps a topic from growing until the disk is full.
local limit_of = require("sediment.topic.shortened_retention").limit_of
local units = require "sediment.admin.units"

local limit = { NONE = "no limit" }

local FOREVER = 2 ^ 53

--- Returns the topic's retention, such as "30d, 1 GB", or else what deletes its records, or NONE.
---@param config table<string, any>
---@return string
function limit.describe(config)
  local ms, bytes = limit_of(config, "retention.ms"), limit_of(config, "retention.bytes")
  local parts = {}
  if ms < FOREVER then table.insert(parts, units.duration(ms)) end
  if bytes < FOREVER then table.insert(parts, units.size(bytes)) end
  if parts[1] then return table.concat(parts, ", ") end
  if config["cleanup.policy"]:find "compact" then return "compaction" end
  if (config["policy.script"] or "") ~= "" then return "policy script" end
  return limit.NONE
end

return limit
