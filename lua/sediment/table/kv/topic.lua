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

local function is_closed(state) return state.closed or state.life.closed end

local function log_end(state)
  local highest = 0
  for p = 0, state.source and state.partitions - 1 or -1 do
    highest = math.max(highest, state.source:position(p) or math.huge)
  end
  return highest
end

local function reopen(state)
  local old, old_end = state.topic, log_end(state)
  local topic, message, code = state.log.open_topic(state.store, state.name)
  if code == "unknown_topic" then message = DELETED:format(state.name) end
  local done = topic
  if done then done, message, code = retention.require_none(state.store, state.name, topic) end
  if done and state.topic == old then -- Otherwise another coroutine was first.
    done, message, code = state.switch_topic(state, topic)
    if done then offsets.invalidate(state.returned, old_end) end
  end
  if is_closed(state) then return backend.closed() end
  return done, message, code
end

-- Without topic ids, only a rebuild or a first key hints at a new topic, which may have the
-- brokers' defaults.
local function check_rebuilt(state)
  local kv, source = state.kv, state.source
  local keys, _, build = source:count()
  local contents = keys == 0 and "empty" or source == state.map and build or source
  if kv.contents and kv.contents ~= contents then
    local done, message, code = retention.require_none(state.store, state.name, state.topic)
    if not done then return nil, message, code end
  end
  kv.contents = contents
  return true
end

--- The cheap check before a read or a write. Returns nil, message and code if neither can succeed.
---@param state table
---@return true?, string?, string?
function kv_topic.check(state)
  if is_closed(state) then return backend.closed() end
  local done, message, code = state.log.check_topic(state.topic)
  if code == "unknown_topic" then return reopen(state) end
  return done, message, code
end

local function unknown() return false end

--- Calls `update(state, finish)` for the present topic, and returns as that.
---@param state table
---@param update function
---@param finish? boolean
---@return true?, string?, string?
function kv_topic.update(state, update, finish)
  local kv = state.kv
  local done, message, code = kv_topic.check(state)
  if not done then return nil, message, code end
  done, message, code = update(state, finish)
  if state.log.knows_topic_ids then
    if code ~= "unknown_topic" then return done, message, code end
    done, message, code = reopen(state)
    if not done then return nil, message, code end
    return update(state, finish)
  end
  if done and not (state.offline and state.offline.is_away) then
    done, message, code = backend.unless_closed(state, check_rebuilt)
  end
  if done or code == "unknown_topic" or code == "policy" then
    kv.message, kv.code = message, code
    if kv.follows_cluster then state.is_current = code ~= nil and unknown end
  end
  return done, message, code
end

return kv_topic
