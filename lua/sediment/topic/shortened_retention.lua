-- Logs when store:topic shortens an existing topic's retention. A program repeats that call at each
-- start, and would otherwise silently undo what an operator has set.
local core = require "sediment.core"

local shortened = {}

local LIMITS = { "retention.ms", "retention.bytes" }
local WARNING = "sediment: warning: topic '%s': store:topic has lowered %s, so records are deleted "
  .. "sooner. To retain them, change the config in the program"

--- The retention.ms or retention.bytes that is in effect, or math.huge.
---@param config table
---@param name string
---@return number
function shortened.limit_of(config, name)
  local is_limited = config["cleanup.policy"]:find "delete" and (config[name] or -1) >= 0
  return is_limited and config[name] or math.huge
end

local function shown(limit) return limit == math.huge and "unlimited" or ("%.0f"):format(limit) end

--- Returns the line to log if a limit is lower than before.
---@param topic string
---@param before table<string, any> the topic's configs
---@param after table<string, any>
---@return string?
function shortened.warning(topic, before, after)
  local changes = {}
  for _, name in ipairs(LIMITS) do
    local old, new = shortened.limit_of(before, name), shortened.limit_of(after, name)
    if new < old then
      table.insert(changes, ("%s from %s to %s"):format(name, shown(old), shown(new)))
    end
  end
  if not changes[1] then return nil end
  return WARNING:format(topic, table.concat(changes, " and "))
end

local function may_shorten(given)
  if type(given) ~= "table" then return false end
  return given.retention_ms or given.retention_bytes or given.cleanup_policy
    or given["retention.ms"] or given["retention.bytes"] or given["cleanup.policy"]
end

-- Invalid arguments are left for store:topic to reject.
local function local_config(store, name)
  local ok, topic = pcall(core.peek_topic, store, name)
  return ok and topic and topic:config() or nil
end

--- Call before a topic of a local store gets configs, and pass the result to `check` afterward.
---@param store any
---@param name any
---@param given any
---@return table?
function shortened.before(store, name, given)
  if not may_shorten(given) then return nil end
  return local_config(store, name)
end

---@param store any
---@param name string
---@param before table
---@param scheduler sediment.scheduler whose log gets the warning
function shortened.check(store, name, before, scheduler)
  local after = local_config(store, name)
  local warning = after and shortened.warning(name, before, after)
  if warning then scheduler:log(warning) end
end

return shortened
