-- Compares the keys of a compacted source with those that a mirror has put into the target, after
-- it may have missed deletions. It needs memory for the keys of one partition.
-- Failures are raised as error objects.
local Chunk = require "sediment.mirror.chunk"
local call = require "sediment.admin.call"
local core = require "sediment.core"
local record_size = require "sediment.base.record_size"

local must = call.must

local ROUNDS = 8
local FOREIGN, UNREAD, DELETED, NONE = 0, 1, 2, {}

local function source_of(headers)
  for i = #(headers or NONE), 1, -1 do
    if headers[i][1] == Chunk.SOURCE_HEADER then return headers[i][2] end
  end
end

local function fingerprint(value, compares)
  return value ~= nil and (not compares or core.digest("", { { value = value } }))
end

local function target_keys(session, p, compares, after_ms)
  local keys, target = {}, session.target
  local is_whole = target:scan(p, function(_, key, value, timestamp, headers)
    session.pace(record_size(key, value, headers))
    if not key then return end
    local is_ours = not target.source_id or source_of(headers) == target.source_id
    keys[key] = not is_ours and FOREIGN or fingerprint(value, compares)
      or timestamp > after_ms and DELETED or nil
  end, session.sleep)
  if is_whole then return keys end
  call.fail("busy", "an open transaction hides records of topic '%s' in the target", target.name)
end

-- It reads on while the log grows, because compaction removes a record in favor of a newer one.
local function source_keys(session, p, compares)
  local keys, log, position = {}, session.source.log, session.state.places[p].position
  local from = must(log:earliest(p))
  for _ = 1, ROUNDS do
    local to = must(log:latest(p, position))
    if to <= from then break end
    for offset, key, value, _, headers in log:records(p, from, to) do
      session.pace(record_size(key, value, headers))
      if key then keys[key] = offset >= position and UNREAD or fingerprint(value, compares) end
    end
    from = to
  end
  return keys
end

--- Returns the keys to delete in a partition of the target, and whether one of the source's values
--- is not there.
---@param session sediment.mirror.session
---@param p integer
---@param compares boolean whether to compare values
---@param after_ms number a later tombstone that the source lacks must be replaced too
---@return string[], boolean
return function(session, p, compares, after_ms)
  local theirs = target_keys(session, p, compares, after_ms)
  local ours = p < session.source.count and source_keys(session, p, compares) or NONE
  local stale, differs = {}, false
  for key, held in pairs(theirs) do
    session.pace(0)
    local is_stale = ours[key] == nil or not ours[key] and held ~= DELETED
    if held ~= FOREIGN and is_stale then stale[#stale + 1] = key end
  end
  local keeps_all = session.target.config["cleanup.policy"] == "compact"
  for key, wanted in pairs(compares and ours or NONE) do
    local held = theirs[key] ~= DELETED and theirs[key]
    session.pace(0)
    local is_comparable = wanted and wanted ~= UNREAD and held ~= FOREIGN and (held or keeps_all)
    differs = differs or is_comparable and held ~= wanted
  end
  return stale, differs == true
end
