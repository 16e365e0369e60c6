-- How a target's configs make it keep less than its source. Each function takes the configs of the
-- source and of the target, and returns the text of a warning or nil.
local retention = require("sediment.topic.shortened_retention").limit_of
local units = require "sediment.admin.units"

local mismatches = {}

local FOREVER, HOUR_MS = 2 ^ 62, 3600000

local function has_policy(config, policy) return config["cleanup.policy"]:find(policy) ~= nil end

local function limit_ms(config, name) return config[name] or FOREVER end

local function shown(config, name)
  local value = config[name]
  if type(value) ~= "number" then return name .. "=" .. tostring(value) end
  return name .. "=" .. (name:find "%.ms$" and units.duration(value) or ("%.0f"):format(value))
end

local function sentence(start, target, names)
  for i, name in ipairs(names) do names[i] = shown(target, name) end
  return names[1] and start .. " (" .. table.concat(names, ", ") .. ")"
end

---@param source table
---@param target table
---@return string?
function mismatches.deletion(source, target)
  local names, compacts = {}, has_policy(target, "compact")
  if compacts and not has_policy(source, "compact") then names[1] = "cleanup.policy" end
  for _, name in ipairs { "retention.ms", "retention.bytes" } do
    if retention(target, name) < retention(source, name) then table.insert(names, name) end
  end
  if compacts and has_policy(source, "compact") then
    for _, name in ipairs { "delete.retention.ms", "min.compaction.lag.ms" } do
      if target[name] < source[name] then table.insert(names, name) end
    end
  end
  return sentence("the target will delete records that the source keeps", target, names)
end

local function script_of(config, log)
  local name = config["policy.script"] or ""
  if name == "" then return nil end
  return name, (log.store:policy(name))
end

--- Scripts are compared by their text, because each store has its own names.
---@param source table
---@param target table
---@param source_log table see copy/endpoint.lua
---@param target_log table
---@return string?
function mismatches.policy(source, target, source_log, target_log)
  local start = "the target may delete records that the source keeps: "
  local ours, our_text = script_of(source, source_log)
  local theirs, their_text = script_of(target, target_log)
  if our_text == their_text then return nil end
  if theirs then
    return start .. ("its policy script '%s' differs from the source's"):format(theirs)
  end
  local limit = math.min(retention(target, "retention.ms"), retention(target, "retention.bytes"))
  if limit == math.huge and not has_policy(target, "compact") then return nil end
  return start .. ("it lacks the source's policy script '%s'"):format(ours)
end

---@param _ table
---@param target table
---@return string?
function mismatches.timestamps(_, target)
  if target["message.timestamp.type"] ~= "LogAppendTime" then return nil end
  return "the target replaces timestamps with its own (message.timestamp.type=LogAppendTime)"
end

---@param source table
---@param target table
---@return string?
function mismatches.rejection(source, target)
  local names = {}
  if target["max.message.bytes"] < source["max.message.bytes"] then
    table.insert(names, "max.message.bytes")
  end
  if not mismatches.timestamps(source, target) then
    local before, after = "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"
    -- Even the source's own limit rejects records that have aged since.
    if limit_ms(target, before) < FOREVER then table.insert(names, before) end
    -- Kafka's default is an hour, and few records are dated ahead by more.
    local needed_ms = math.min(limit_ms(source, after), HOUR_MS)
    if limit_ms(target, after) < needed_ms then table.insert(names, after) end
  end
  return sentence("the target may reject records that the source has accepted", target, names)
end

--- For a target that gets no more tombstones from its source, or should not need them.
---@param source table
---@param target table
---@return string?
function mismatches.expiry(source, target)
  if not source["key.expiry"] then return nil end
  if not target["key.expiry"] then
    return "the target hides keys when their ttl expires, but does not delete them (key.expiry)"
  end
  local lag = "max.compaction.lag.ms"
  if not has_policy(source, "compact") or target[lag] <= source[lag] then return nil end
  return sentence("the target deletes expired values later than the source", target, { lag })
end

--- A record keeps its partition number, where the target's other producers may not put its key.
---@param source_count integer of partitions
---@param target_count integer
---@param ours? string the source's partitioner, if it is known
---@param theirs? string the target's
---@return string?
function mismatches.placement(source_count, target_count, ours, theirs)
  local start = "the target places keys in other partitions than the mirror: "
  if source_count ~= target_count then
    return start .. ("it has %d, and the source %d"):format(target_count, source_count)
  end
  if not (ours and theirs) then return nil end
  if source_count == 1 or ours == theirs then return nil end
  return start .. ("its partitioner is %s, and the source's %s"):format(theirs, ours)
end

return mismatches
