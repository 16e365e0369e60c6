-- Keeps a table of store:kv on the topic that has its name now, as long as that keeps its keys.
local backend = require "sediment.table.backend"
local offsets = require "sediment.table.rules.returned_offsets"
local retention = require "sediment.table.rules.retention"

local kv_topic = {}

---@class sediment.table.kv.topic
---@field follows_cluster boolean whether its reads leave all updates to the background
---@field contents? any identifies what was built from the topic whose configs were last checked
---@field message? string why the last update has found a cluster's topic unusable
---@field code? string

local DELETED = "topic '%s' was deleted; store:kv creates it again"

local function is_closed(tbl) return tbl.closed or tbl.life.closed end

local function log_end(tbl)
  local highest = 0
  for p = 0, tbl.source and tbl.partitions - 1 or -1 do
    highest = math.max(highest, tbl.source:position(p) or math.huge)
  end
  return highest
end

local function reopen(tbl)
  local old, old_end = tbl.topic, log_end(tbl)
  local topic, message, code = tbl.log.open_topic(tbl.store, tbl.name)
  if code == "unknown_topic" then message = DELETED:format(tbl.name) end
  local done = topic
  if done then done, message, code = retention.require_none(tbl.store, tbl.name, topic) end
  if done and tbl.topic == old then -- Otherwise another coroutine was first.
    done, message, code = tbl.switch_topic(tbl, topic)
    if done then offsets.invalidate(tbl.returned, old_end) end
  end
  if is_closed(tbl) then return backend.closed() end
  return done, message, code
end

-- Without topic ids, only a rebuild or a first key hints at a new topic, which may have the
-- brokers' defaults.
local function check_rebuilt(tbl)
  local kv, source = tbl.kv, tbl.source
  local keys, _, build = source:count()
  local contents = keys == 0 and "empty" or source == tbl.map and build or source
  if kv.contents and kv.contents ~= contents then
    local done, message, code = retention.require_none(tbl.store, tbl.name, tbl.topic)
    if not done then return nil, message, code end
  end
  kv.contents = contents
  return true
end

--- The cheap check before a read or a write. Returns nil, message and code if neither can succeed.
---@param tbl table
---@return true?, string?, string?
function kv_topic.check(tbl)
  if is_closed(tbl) then return backend.closed() end
  local done, message, code = tbl.log.check_topic(tbl.topic)
  if code == "unknown_topic" then return reopen(tbl) end
  return done, message, code
end

local function unknown() return false end

--- Calls `update(tbl, finish)` for the present topic, and returns as that.
---@param tbl table
---@param update function
---@param finish? boolean
---@return true?, string?, string?
function kv_topic.update(tbl, update, finish)
  local kv = tbl.kv
  local done, message, code = kv_topic.check(tbl)
  if not done then return nil, message, code end
  done, message, code = update(tbl, finish)
  if tbl.log.pins_topic then
    if code ~= "unknown_topic" then return done, message, code end
    done, message, code = reopen(tbl)
    if not done then return nil, message, code end
    return update(tbl, finish)
  end
  if done and not (tbl.offline and tbl.offline.is_away) then
    done, message, code = backend.unless_closed(tbl, check_rebuilt)
  end
  if done or code == "unknown_topic" or code == "policy" then
    kv.message, kv.code = message, code
    if kv.follows_cluster then tbl.is_current = code ~= nil and unknown end
  end
  return done, message, code
end

return kv_topic
