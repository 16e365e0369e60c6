-- Keeps a table of store:kv on the topic that has its name now, as long as that keeps its keys.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local failures = require "sediment.table.update.failures"
local offsets = require "sediment.table.rules.returned_offsets"
local retention = require "sediment.table.rules.retention"
local view_status = require "sediment.table.view_status"

local kv_topic = {}

---@class sediment.table.kv_topic
---@field follows_cluster boolean whether its reads leave all updates to the background
---@field plan? sediment.table.plan which later opens can use while it is alive (plans.lua)
---@field needs_view? boolean it is that of store:view
---@field contents? any identifies what was built from the topic whose configs were last checked
---@field message? string why the last update has found a cluster's topic unusable
---@field code? string

local DELETED = "topic '%s' was deleted; store:kv creates it again"

local is_closed, must = backend.is_closed, failures.must

local function log_end(tbl)
  if not tbl.source then return 0 end
  local highest = 0
  for p = 0, tbl.partitions - 1 do
    highest = math.max(highest, tbl.source:position(p) or math.huge)
  end
  return highest
end

local IS_UNBUILT = { none = true, refilling = true, new = true }

--- Takes the results of store:topic. A topic that is missing or is no view becomes the failure of a
--- view that has not been built. So does a new view: its job may be writing only the log, from
--- which opening its table would build all of it.
---@param name string
---@return any topic, string? message, string? code
function kv_topic.only_view(name, topic, message, code)
  local status
  if topic then status, message, code = core.view_status(topic) end
  if IS_UNBUILT[status] or code == "unknown_topic" then
    return errors.catch(view_status.raise_unbuilt, name)
  end
  if not status then return nil, message, code end
  return topic
end

local function move_to_new_topic(tbl)
  local old, old_end = tbl.topic, log_end(tbl)
  local topic, message, code = tbl.log.open_topic(tbl.store, tbl.name)
  if tbl.kv.needs_view then
    topic, message, code = kv_topic.only_view(tbl.name, topic, message, code)
  end
  if code == "unknown_topic" then message = DELETED:format(tbl.name) end
  must(topic, message, code)
  must(retention.require_none(tbl.name, topic))
  if tbl.topic ~= old then return true end -- Another coroutine was first.
  must(tbl.switch_topic(tbl, topic))
  offsets.invalidate(tbl.returned, old_end)
  return true
end

local function reopen(tbl)
  local done, message, code = failures.catch(move_to_new_topic, tbl)
  if is_closed(tbl) then return backend.closed() end
  return done, message, code
end

local function contents_of(tbl)
  local keys, _, build = tbl.source:count()
  if keys == 0 then return "empty" end
  if tbl.source ~= tbl.map then return tbl.source end
  return build or tbl.source
end

-- On a cluster, a rebuild or a first key may mean a new topic, with the brokers' defaults.
local function check_rebuilt(tbl)
  local kv, contents = tbl.kv, contents_of(tbl)
  if kv.contents and kv.contents ~= contents then
    local done, message, code = retention.check_none(tbl.name, tbl.topic)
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

local function never() return false end

-- Until the topic is usable again, reads of a table that follows it raise that failure.
local function note_cluster_result(tbl, message, code)
  local is_unusable = code == "unknown_topic" or code == "policy"
  if code and not is_unusable then return end
  tbl.kv.message, tbl.kv.code = message, code
  if tbl.kv.follows_cluster then tbl.is_current = code ~= nil and never end
end

--- Calls `update(tbl, finish)` for the present topic, and returns as that.
---@param tbl table
---@param update function
---@param finish? boolean
---@return true?, string?, string?
function kv_topic.update(tbl, update, finish)
  local done, message, code = kv_topic.check(tbl)
  if not done then return nil, message, code end
  done, message, code = update(tbl, finish)
  if tbl.log.pins_topic then
    if code ~= "unknown_topic" then return done, message, code end
    done, message, code = reopen(tbl)
    if not done then return nil, message, code end
    return update(tbl, finish)
  end
  local is_offline = tbl.offline and tbl.offline.is_away
  if done and not is_offline then
    done, message, code = backend.unless_closed(tbl, check_rebuilt)
  end
  note_cluster_result(tbl, message, code)
  return done, message, code
end

return kv_topic
