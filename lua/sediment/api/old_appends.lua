-- Logs, once for each topic, an append whose timestamp is older than the topic's retention.
-- csrc/lua_common/old_appends.h calls `report`.
local Scheduler = require "sediment.scheduler"
local retention_groups = require "sediment.topic.retention_groups"

local old_appends = {}

local APPENDED = "sediment: warning: topic '%s': a record was appended with the timestamp %.0f"
  .. ", which is older than retention.ms (%.0f), so retention can delete it at once"

-- The age at which a topic deletes a record, if that is worth a warning.
local function retention_of(config)
  if not config["cleanup.policy"]:find "delete" or config["retention.ms"] < 0 then return nil end
  if config["message.timestamp.type"] == "LogAppendTime" then return nil end
  local may_be_kept = retention_groups.of(config)[1] or (config["policy.script"] or "") ~= ""
  if may_be_kept then return nil end
  return config["retention.ms"]
end

--- For a command that has a warning of its own.
old_appends.is_silent = false

--- Returns the age up to which the handle's records need no report, or nil if none does.
---@param life table of the store
---@param topic any
---@param timestamp integer
---@param now integer
---@return integer?
function old_appends.report(life, topic, timestamp, now)
  local name = tostring(topic):match "%((.*)%)"
  life.old_appends = life.old_appends or {}
  if old_appends.is_silent or life.old_appends[name] then return nil end

  local config = topic:config()
  local retention_ms = config and retention_of(config)
  if not retention_ms or now - timestamp <= retention_ms then return retention_ms end
  life.old_appends[name] = true
  Scheduler.of(life):log(APPENDED:format(name, timestamp, retention_ms))
end

return old_appends
