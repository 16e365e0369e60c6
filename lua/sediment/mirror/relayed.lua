-- Tells expiries from other deletions in a source on a cluster. A cluster appends none, but it
-- relays those of a local store. Reading it is a download, so the local target is asked first.
local core = require "sediment.core"
local record_size = require "sediment.topic.record_size"
local source_header = require "sediment.metadata.source_header"

local relayed = {}

local FIRST_WINDOW = 256

local function index(tombstones)
  local by_key = {}
  for _, tombstone in ipairs(tombstones) do
    by_key[tombstone.key] = by_key[tombstone.key] or {}
    table.insert(by_key[tombstone.key], tombstone)
  end
  return by_key
end

--- Finds the expiries whose value the target still has. Returns whether any value has a deadline.
---@param log table an end; see ends.lua
---@param tombstones sediment.mirror.tombstone[]
---@param pace fun(bytes: integer)
---@return boolean?
function relayed.search_target(log, tombstones, pace)
  local by_key, has_deadlines = index(tombstones), false
  for p = 0, log:count() - 1 do
    for _, key, value, _, headers in log.topic:records { partition = p } do
      pace(record_size(key, value, headers))
      local deadline = value and headers and core.deadline(headers)
      has_deadlines = has_deadlines or deadline and true
      for _, tombstone in ipairs(deadline and by_key[key] or {}) do
        tombstone.is_expiry = tombstone.timestamp == deadline or tombstone.is_expiry
      end
    end
  end
  return has_deadlines
end

local function search_window(log, p, from, to, tombstones, pace)
  local by_key = index(tombstones)
  for offset, key, value, timestamp, headers in log:records(p, from, to) do
    pace(record_size(key, value, headers))
    for _, tombstone in ipairs(by_key[key] or {}) do
      -- Every site that has a copy of the value sends the same expiry.
      if offset < tombstone.offset and (value or timestamp ~= tombstone.timestamp) then
        local deadline = value and headers and core.deadline(headers)
        tombstone.is_expiry = (deadline or math.huge) <= tombstone.timestamp
      end
    end
  end
end

--- Reads a partition backward, only until each tombstone's previous record has decided about it.
---@param log table an end; see ends.lua
---@param p integer
---@param tombstones sediment.mirror.tombstone[]
---@param pace fun(bytes: integer)
function relayed.look_back(log, p, tombstones, pace)
  local to, window = 0, FIRST_WINDOW
  for _, tombstone in ipairs(tombstones) do to = math.max(to, tombstone.offset) end
  while tombstones[1] do
    local from, open = math.max(log:earliest(p), to - window), {}
    if from >= to then return end
    search_window(log, p, from, to, tombstones, pace)
    for _, tombstone in ipairs(tombstones) do
      if tombstone.is_expiry == nil then table.insert(open, tombstone) end
    end
    tombstones, to, window = open, from, 2 * window
  end
end

--- Sets `is_expiry` of tombstones in a partition of the session's source.
---@param session sediment.mirror.session
---@param p integer
---@param tombstones sediment.mirror.tombstone[]
---@param has_skipped? boolean an expired value was not sent, so the target cannot show it
function relayed.classify(session, p, tombstones, has_skipped)
  if not tombstones[1] then return end
  local target, suspects = session.target, {}
  local has_ttls = relayed.search_target(target.log, tombstones, session.pace)
    or target.config["key.expiry"]
  for _, tombstone in ipairs(tombstones) do
    -- Most tombstones without a source id are from the cluster's own producers.
    local is_suspect = has_skipped or has_ttls and source_header.id(tombstone.headers)
    if is_suspect and not tombstone.is_expiry then
      table.insert(suspects, tombstone)
    else
      tombstone.is_expiry = tombstone.is_expiry or false
    end
  end
  relayed.look_back(session.source.log, p, suspects, session.pace)
end

return relayed
