-- Brings the target of a compacted source up to date when reading on is not enough: it deletes the
-- keys whose tombstones were missed, and sends the source again if values differ.
local Chunk = require "sediment.mirror.target.chunk"
local core = require "sediment.core"
local differences = require "sediment.copy.compare.keys"
local errors = require "sediment.base.errors"
local origins = require "sediment.mirror.sharing.origins"
local resume = require "sediment.mirror.progress.resume"

local convergence = {}

local must = errors.must

local TOMBSTONES, TOMBSTONE_BYTES = 5000, 256 * 1024
-- A recreated source gets time to be filled again before the keys that it lacks are deleted.
local QUIET_MS, EMPTY_MS, REFILL_MS = 3000, 10000, 60000
local ABSENT = "topic '%s' of the target lacks %d keys of the source. Other writers may have "
  .. "deleted them, so they are not sent again; a new source id sends all keys"
local FOLLOWED = "the source was rebuilt or restored and lacks keys that were mirrored, so they "
  .. "are deleted in topic '%s' of the target too"
local RETAINED = "the sites differ: topic '%s' of the target has %d keys that the source has "
  .. "received and no longer has. Their tombstones may have been purged before they were mirrored"

local function tombstone_time(target)
  return differences.tombstone_time(target.config, target.log:count(), target:now())
end

local function compare(session, p, compares)
  local source, target, state = session.source, session.target, session.progress
  return differences.find {
    source = source.log, p = p, first = 0, now = target:now(), pace = session.pace,
    may_expire = source.is_cluster or source.config["key.expiry"],
    position = p < source.count and state.partitions[p].offset or nil,
    is_foreign = target.source_id and function(headers, offset)
      return not target:is_ours(headers, p, offset)
    end,
    fingerprint = function(record)
      if not compares then return "" end
      -- A rejected record is missing from the target for a reason.
      if state.rejected > 0 and target:would_reject(record) then return nil end
      local deadline = record.headers and core.deadline(record.headers)
      return core.digest("", { { value = record.value } }) .. ("%.0f"):format(deadline or 0)
    end,
    scan = function(visit) target:scan(p, visit, session.sleep) end,
  }
end

local function count_until(timestamps, ms)
  local count, has_later = 0, false
  for _, timestamp in pairs(timestamps) do
    if timestamp <= ms then count = count + 1 else has_later = true end
  end
  return count, has_later
end

-- Returns whether the target lacks a value, and otherwise of how many that is in doubt.
local function lacks_values(session, p, found)
  local target = session.target
  local _, was_missed = count_until(found.overridden, session.progress.doubt_ms or math.huge)
  if was_missed or next(found.changed) then return true end
  if target.config["cleanup.policy"] ~= "compact" and target.log:earliest(p) > 0 then
    return false, 0
  end
  -- Another writer's deletion leaves no trace once its tombstone is purged.
  local may_be_purged = target.source_id and (target.log:purge_floor(p) or 0) >= 0
  local purged_ms = may_be_purged and target:now() - target.config["delete.retention.ms"]
  local doubts, is_missing = count_until(found.only_source, purged_ms or -math.huge)
  return is_missing or next(found.hidden) ~= nil, doubts
end

-- A tombstone after `after_ms` that the source lacks must be replaced too.
local function stale_keys(found, after_ms)
  local stale = {}
  for _, keys in ipairs { found.only_target, found.deleted, found.tombstones } do
    for key, timestamp in pairs(keys) do
      if keys ~= found.tombstones or timestamp > after_ms then stale[#stale + 1] = key end
    end
  end
  return stale
end

local function delete_keys(session, p, keys, save)
  local target, id = session.target, session.settings.source_id
  local headers, timestamp = id and { { Chunk.SOURCE_HEADER, id } }, tombstone_time(target)
  local bytes = 0
  for i, key in ipairs(keys) do
    session.chunk:add(target.name, p, { key = key, timestamp = timestamp, headers = headers })
    bytes = bytes + #key
    if i % TOMBSTONES == 0 or i == #keys or bytes > TOMBSTONE_BYTES then
      bytes = must(save(session)) and 0
    end
  end
end

-- Counts the other site's values that have reached the source, which no longer has them.
local function count_returned(way_back, p, found)
  local place = way_back and way_back.partitions[p]
  return (count_until(found.others, place and place.offset - 1 or -1))
end

--- Whether a recreated source has had time to be filled again.
---@param session sediment.mirror.session
---@return boolean
function convergence.is_refilled(session)
  local since_ms, now, is_empty = session.progress.recreated_ms, core.wall_ms(), true
  if not since_ms or session.is_awaited then return true end
  if math.abs(now - since_ms) >= REFILL_MS then return true end
  for _, place in pairs(session.progress.partitions) do is_empty = is_empty and not place.last_ms end
  return now - session.moved_ms >= (is_empty and EMPTY_MS or QUIET_MS)
end

local function send_again(session, save)
  session.notify "the target differs from the source; mirroring the source from its start"
  local old = session.progress
  session.progress = (old.doubt_ms and resume.after_rollback or resume.again)(session, old)
  must(save(session))
end

--- Call at the end of a pass whose progress asks for a comparison. Returns whether that is done.
---@param session sediment.mirror.session
---@param save fun(session: sediment.mirror.session): any commits the chunk and the progress
---@return boolean
function convergence.run(session, save)
  if not convergence.is_refilled(session) then return false end
  local state, target = session.progress, session.target
  local count, compares = target.log:count(), state.reconcile == "values"
  local is_mutual, deleted, absent, retained = origins.is_mutual(session), 0, 0, 0
  local way_back = is_mutual and origins.reverse_mirror(session.source, target) or nil
  -- A tombstone of the old source could hide a value that the new one has in another partition.
  local after_ms = state.recreated_ms and count > 1 and tombstone_time(target) or math.huge
  for p = 0, count - 1 do
    local floor = state.partitions[p] and session.source:purge_floor(p)
    local found = compare(session, p, compares)
    if compares then
      local lacks, doubts = lacks_values(session, p, found)
      if lacks then return send_again(session, save) or false end
      absent = absent + doubts
    end
    retained = retained + count_returned(way_back, p, found)
    -- The other site may have the only copy of what a rebuilt one has lost.
    local stale = is_mutual and state.recreated_ms and {} or stale_keys(found, after_ms)
    if state.recreated_ms and not is_mutual and next(found.only_target) then
      session.warn("followed", FOLLOWED:format(target.name))
    end
    delete_keys(session, p, stale, save)
    deleted = deleted + #stale
    if floor then state.partitions[p].floor = math.min(floor, state.partitions[p].offset - 1) end
  end
  if deleted > 0 then
    session.notify(("deleted %d keys that the source no longer has"):format(deleted))
  end
  if absent > 0 then session.warn("absent", ABSENT:format(target.name, absent)) end
  if retained > 0 then session.warn("retained", RETAINED:format(target.name, retained)) end
  state.reconcile, state.recreated_ms, state.doubt_ms = nil, nil, nil
  return must(save(session))
end

return convergence
