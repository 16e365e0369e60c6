-- Where a mirror without progress begins, if a plain copy, a backup or another mirror has filled
-- one side from the other.
local Journal = require "sediment.copy.journal"
local Partition = require "sediment.copy.partition"
local core = require "sediment.core"
local ends = require "sediment.copy.endpoint"
local errors = require "sediment.base.errors"
local origins = require "sediment.mirror.sharing.origins"
local progress = require "sediment.mirror.progress"
local reader = require "sediment.copy.reader"
local record_size = require "sediment.topic.record_size"

local adoption = {}

local must = errors.must

local SESSION_MS = 6000
local REPEATED = "the mirror cannot continue from the copy in topic '%s' (%s); if that is a copy "
  .. "of this source, its records arrive twice"
local SEED = "topic '%s' of the source began as a copy; if that was a copy of the target, its "
  .. "records now return there"
local BACKUP = "one side may be a backup of the other, but topic '%s' has been cleaned since. So "
  .. "the target may lack records, or keep keys that the source has deleted"
local UNMARKED = "topic '%s' of the source has records that a mirror without a source id brought "
  .. "from the target, and they would return there. Fill it with a mirror that has an id"

-- Returns the progress of a plain copy to a topic by partition, or nil if there was none.
local function copy_to(log)
  local group, message, code = log.store:group("sediment-copy." .. log.name)
  -- A mirror needs no permission for groups.
  if code ~= "not_found" and code ~= "unauthorized" then must(group, message, code) end
  local states = {}
  for p, commit in pairs(group and group.offsets[log.name] or {}) do
    states[p] = Journal.decode(commit.offset, commit.metadata or "")
  end
  return next(states) and states or nil
end

--- Whether a plain copy or a mirror has written to a topic.
---@param log table an end; see ends.lua
---@return boolean
function adoption.has_copies(log)
  return copy_to(log) ~= nil or next(origins.writers(log)) ~= nil
end

-- So that a recreated source is noticed before the mirror has read a record.
local function place_after(log, p, copied)
  local place = { position = copied.from, checked = copied.checked, read_ms = 0 }
  local last = copied.count > 0 and reader.digest_at(log, p, copied.from - 1, true)
  if not last then return place end
  local first = reader.digest_at(log, p, copied.first, true)
  place.last, place.last_digest = copied.from - 1, last
  place.first, place.first_digest = first and copied.first or place.last, first or last
  return place
end

-- In a shared topic, what follows a finished copy is other writers'.
local function up_to_copy(log)
  local function settled(_, p, known, most)
    local log_end = log:settled(p, known, most)
    return known == most and math.min(log_end, most) or log_end
  end
  return setmetatable({ settled = settled }, { __index = log })
end

local function adopt_places(session, state, journal, from)
  local source, target, places, copied = session.source, session.target, {}, {}
  local times = target.config["message.timestamp.type"] ~= "LogAppendTime"
  local log = target.source_id and up_to_copy(target.log) or target.log
  for p = 0, math.min(source.count, target.log:count()) - 1 do
    local partition = Partition.new(from, log, journal, p, times, target.config)
    partition:begin()
    places[p] = place_after(source.log, p, partition.state)
    copied[p + 1] = ("%.0f"):format(partition.state.at)
  end
  for p, place in pairs(places) do state.partitions[p] = place end
  state.copied = table.concat(copied, ",")
  state.reconcile = source.is_compacted and "keys" or nil
  return true
end

--- Moves a new progress to where a plain copy of the source has ended. Returns whether it has.
---@param session sediment.mirror.session
---@param state sediment.mirror.progress
---@return boolean
function adoption.continue_copy(session, state)
  local log, source = session.target.log, session.source.log
  local _, copy = next(copy_to(log) or {})
  if not copy then return false end
  local from = ends.stored(source.store, source.topic, source.name, source.where)
  if log.is_cluster then ends.without_zero(from, function() end) end
  log.session_ms, log.waits = SESSION_MS, function() end
  local journal = Journal.open(log)
  local done, message, code = errors.catch(adopt_places, session, state, journal, from)
  journal:close()
  local is_mismatch = code == "exists" or code == "offset_out_of_range"
  if is_mismatch and session.target.source_id then
    if copy.topic ~= source.name or copy.id and copy.id ~= source:id() then return false end
    if code == "exists" then
      session.warn("repeated", REPEATED:format(log.name, message:match "^[^;]*"))
      return false
    end
  end
  return must(done, message, is_mismatch and "exists" or code)
end

-- Returns nil in doubt. A cluster has no topic id, so there the last copied records decide.
local function is_copy_of_target(session, copies)
  local source, target, verdict = session.source.log, session.target.log, nil
  for p, copy in pairs(copies) do
    if copy.topic ~= target.name or p >= target:count() then return false end
    if copy.id ~= target:id() then return false end
    local is_shorter = target:latest(p) < copy.from
    local ours = copy.count > 0 and reader.digest_at(source, p, copy.at - 1, copy.times)
    local theirs = ours and not is_shorter
      and reader.digest_at(target, p, copy.from - 1, copy.times)
    if is_shorter or theirs and theirs ~= ours then
      if copy.id then return nil end -- The target was rolled back.
      return false
    end
    verdict = verdict or (theirs or copy.id) and true or nil
  end
  return verdict
end

--- Moves a new progress past the records that were copied from the target, which carry no id.
---@param session sediment.mirror.session
---@param state sediment.mirror.progress
function adoption.skip_seed(session, state)
  local source = session.source
  local way_back, id = origins.way_back(source, session.target)
  if way_back and id == "" and way_back.records > 0 then
    errors.fail("exists", UNMARKED, source.log.name)
  end
  for p, offset in pairs(way_back and progress.copied(way_back) or {}) do
    local place = state.partitions[p] or { position = 0 }
    place.position = math.max(place.position, offset)
  end
  local copies = not (way_back and way_back.copied) and copy_to(source.log) or nil
  local is_seed = copies and is_copy_of_target(session, copies)
  if copies and is_seed == nil then session.warn("repeated", SEED:format(source.log.name)) end
  for p, copy in pairs(is_seed and copies or {}) do
    state.partitions[p].position = math.max(state.partitions[p].position, copy.at)
  end
  state.mutual = state.mutual or is_seed and 1 or nil
end

-- Returns the offset after the last record that both logs have in common, and whether they may
-- have had more: no later record shows that they differ.
local function common_end(session, p)
  local source, target = session.source.log, session.target.log
  local from = math.max(source:earliest(p), target:earliest(p))
  local to = math.min(source:latest(p), target:latest(p))
  if from >= to then return 0, to > 0 end
  local function digests(log)
    local next_record, _, _, open = log:records(p, from, to)
    return function()
      local offset, key, value, timestamp, headers = next_record()
      local record = { key = key, value = value, timestamp = timestamp, headers = headers }
      session.pace(record_size(key, value, headers))
      return offset, offset and core.digest("", { record }, true)
    end, open
  end
  local next_ours, ours_open = digests(source)
  local next_theirs, theirs_open = digests(target)
  local common, may_share, at, ours = 0, true, next_ours()
  for offset, theirs in next_theirs do
    while at and at < offset do at, ours = next_ours() end
    may_share = at ~= offset or ours == theirs
    if not (at and may_share) then break end
    if at == offset then common = offset + 1 end
  end
  for _, open in pairs { ours_open, theirs_open } do open:close() end
  return common, may_share
end

--- Moves a new progress past the records that a backup or a clone shares with its original.
--- Returns whether the two may be such a pair.
---@param session sediment.mirror.session
---@param state sediment.mirror.progress
---@return boolean
function adoption.skip_common(session, state)
  local source, target, copied = session.source, session.target, {}
  if source.is_cluster or source.id ~= target.log:id() then return false end
  local has_any, is_unsure = false, false
  for p = 0, math.min(source.count, target.log:count()) - 1 do
    local common, may_share = common_end(session, p)
    if common > 0 then state.partitions[p].position = math.max(state.partitions[p].position, common) end
    copied[p + 1], has_any = ("%.0f"):format(common), has_any or common > 0
    is_unsure = is_unsure or may_share and common < math.min(source.log:latest(p),
      target.log:latest(p))
  end
  state.copied = has_any and table.concat(copied, ",") or nil
  state.reconcile = has_any and source.is_compacted and "keys" or state.reconcile
  -- The mirror in the other direction has noted where the backup ends.
  local way_back = is_unsure and origins.way_back(source, target)
  if is_unsure and not (way_back and way_back.copied) then
    session.warn("repeated", BACKUP:format(source.log.name))
  end
  return has_any or is_unsure
end

return adoption
