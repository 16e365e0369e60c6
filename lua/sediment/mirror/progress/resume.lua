-- Decides where a mirror begins, from the progress in the target and the source as it is now.
local Target = require "sediment.mirror.target"
local adoption = require "sediment.mirror.progress.existing_copies"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local landmark = require "sediment.mirror.landmark"
local mirror_status = require "sediment.admin.mirror_status"
local origins = require "sediment.mirror.sharing.origins"
local progress = require "sediment.mirror.progress"
local samples = require "sediment.mirror.samples"
local upgrade = require "sediment.mirror.progress.legacy"

local resume = {}

local NOT_EMPTY = "topic '%s' of the target has records that were not mirrored there: "
  .. "mirror to an empty topic, or give each source an id"
local REWOUND = "topic '%s' of the source has lost records that were mirrored, and may have others "
  .. "at their offsets. It was restored or truncated; mirror it with a new source id, "
  .. "and the same name if retention.groups waits for it"
local OUTRUN = "topic '%s' of the source was restored or truncated, so the rows are newer than its "
  .. "events. Delete it, and let the connector take a new snapshot"
local OTHER_SHARD = "topic '%s' of the target has the rows of another store; mirror to a new "
  .. "topic, and give each source an id if they share it"
local UNPROVEN = "topic '%s' of the source has another id, and only some of its records could be "
  .. "compared; it is taken for the same log, so earlier records are not sent again"
local UNDONE = "topic '%s' of the source has lost records that were mirrored, as after a power "
  .. "failure or a rollback; the target keeps them"
local TRIMMED = "topic '%s' of the source has deleted all records that could identify it. It is "
  .. "taken for the same log; if it was recreated, its deleted records were never mirrored"
local DOUBTS = { unproven = UNPROVEN, undone = UNDONE, trimmed = TRIMMED }
local TAKEN = "topic '%s' of the target belongs to a mirror without a source id"
local DELETED = "topic '%s' of the target was deleted, and the source no longer has %.0f of the "
  .. "offsets that were mirrored; they count as lost"
local FORGOTTEN = "the target has no progress of this mirror, which has sent it %.0f records. It "
  .. "starts again: records that the target still has arrive twice, and those that neither side "
  .. "has are lost"
local DIFFER = "the sites differ: topic '%s' of the source was rebuilt or restored, and the "
  .. "records that it has lost do not return from the target, which retains them"
local RELAYED = "topic '%s' of the source was replaced, and holds records from elsewhere; those "
  .. "that were mirrored before arrive twice"
local SHARED_ID = "an earlier source has taken this source id back. If both are in use, give each "
  .. "an id of its own: they delete each other's keys"
local RENAMED = "the target already has this source's records, %s, and now gets them again. Keys "
  .. "that the source has deleted since may remain there"
local TRUNCATED = "topic '%s' of the target has lost records that were mirrored, at least %.0f; %s"

--- The place of a partition that the mirror has not read yet.
---@param source sediment.mirror.source
---@param p integer
---@param position integer
---@return sediment.mirror.partition
function resume.new_place(source, p, position)
  local checked = (source.log:purge_floor(p) or -1) + 1
  return { position = position, checked = checked, read_ms = core.wall_ms() }
end

-- Whether sending the source again is harmless, because the target is a table of it.
local function is_table(session) return session.source.is_compacted or session.rows ~= nil end

local function path_of(source) return core.digest("", { { key = source.log.where } }) end

local function from_start(session, old)
  local source, target_id = session.source, session.target.log:id()
  old = old or { records = 0, lost = 0, rejected = 0 }
  local state = {
    topic = source.log.name, id = source.id, origin = source.origin, partitions = {},
    target_id = target_id, records = old.records, lost = old.lost, rejected = old.rejected,
    clusters = old.clusters, mutual = old.mutual,
  }
  for p = 0, source.count - 1 do
    state.partitions[p] = resume.new_place(source, p, source.log:earliest(p))
    state.lacks = state.lacks or session.rows and state.partitions[p].position > 0 and "events" or nil
  end
  if session.rows then
    state.rows = old.target_id == target_id and old.rows or session.target.log:count()
    state.path = path_of(source)
    state.columns = old.id == source.id and old.columns or nil
    state.lacks = state.lacks or old.id == source.id and old.lacks == "snapshot"
      and old.lacks or nil
  end
  return state
end

-- See replay.lua.
local function protect_others(session, state)
  local source, target = session.source, session.target
  local may_undo = source.is_compacted and target.source_id
    and target.config["cleanup.policy"]:find "compact"
  for p, place in pairs(may_undo and state.partitions or {}) do
    place.replay_end = p < source.count and source.log:latest(p) or nil
  end
end

--- The progress of a mirror that sends its source a second time, and then compares the keys.
---@param session sediment.mirror.session
---@param old sediment.mirror.progress whose counters go on
---@return sediment.mirror.progress
function resume.again(session, old)
  local state = from_start(session, old)
  state.copied = old.target_id == state.target_id and old.copied or nil
  state.reconcile = is_table(session) and "keys" or nil
  protect_others(session, state)
  return state
end

--- The same for a source that was rolled back or replaced.
---@param session sediment.mirror.session
---@param old sediment.mirror.progress
---@return sediment.mirror.progress
function resume.after_rollback(session, old)
  local source, state = session.source, resume.again(session, old)
  state.recreated_ms, state.landmark = is_table(session) and core.wall_ms() or nil, old.landmark
  if origins.is_mutual(session, state) then
    session.warn("sites", DIFFER:format(source.log.name))
  elseif not (is_table(session) or source.is_cluster) and adoption.has_copies(source.log) then
    session.warn("repeated", RELAYED:format(source.log.name))
  end
  return state
end

-- An import gives the same records another topic id, but so does loading a corrected file.
local function judge_import(session, state)
  local source, verdict = session.source, "same"
  if source.is_compacted then return "unknown" end
  for p, place in pairs(state.partitions) do
    local has_all = not place.last or samples.has_all(source.log, p, place, session.pace)
    if has_all == false then return "other" end
    if not has_all then verdict = "unproven" end
  end
  return verdict
end

-- Whether retention explains why the last mirrored record is gone. Release 0.3.0 saved no time.
local function has_expired(source, place)
  local retention_ms = source.config["retention.ms"]
  return retention_ms >= 0 and core.wall_ms() - (place.last_ms or 0) >= retention_ms
end

-- Returns "same", "unknown", "unproven", "undone", "trimmed", "rewound" or "other", for the topic.
local function judge(session, state)
  local source, found = session.source, {}
  for p, place in pairs(state.partitions) do
    local verdict = source:judge(p, place)
    if place.last or verdict ~= "unknown" then found[verdict] = true end
    local may_be_undone = verdict == "unknown" and place.last and not source.is_cluster
    if may_be_undone and place.last >= source.log:earliest(p) then
      found.undone = found.undone or not source.log:may_compact(p)
    end
    if verdict == "unknown" and place.last and source.is_cluster and not source.is_compacted then
      -- A log start after the position is reported as a loss.
      found.trimmed = found.trimmed
        or source.log:earliest(p) <= place.position and not has_expired(source, place)
    end
  end
  if source.id ~= state.id then
    local may_be_same = found.same and not (found.other or found.rewound)
    return may_be_same and judge_import(session, state) or "other"
  end
  -- A restored backup keeps the id.
  if not source.is_cluster and (found.other or found.unknown and source.origin ~= state.origin) then
    return "rewound"
  end
  if found.rewound or found.other and found.same then return "rewound" end
  if found.trimmed and not (found.same or found.other) then return "trimmed" end
  return found.other and "other" or found.undone and "undone" or found.unknown and "unknown"
    or "same"
end

-- A source that takes its id back from another one goes on where it was.
local function earlier_progress(session, state)
  local source, target = session.source, session.target
  if source.id == state.id then return nil end
  target.progress_topic:put(session.chunk, "/" .. state.id, progress.encode(state))
  local text = target.progress_topic:get("/" .. source.id)
  local earlier = text and progress.decode(text)
  if not earlier or earlier.target_id ~= state.target_id then return nil end
  if is_table(session) then return session.warn("id", SHARED_ID) end
  if judge(session, earlier) == "rewound" then errors.fail("exists", REWOUND, source.log.name) end
  earlier.records, earlier.lost, earlier.rejected = state.records, state.lost, state.rejected
  return earlier
end

local function after_replacement(session, state, verdict)
  local source = session.source
  if verdict == "rewound" and session.rows then errors.fail("exists", OUTRUN, source.log.name) end
  if verdict == "rewound" and not source.is_compacted then
    errors.fail("exists", REWOUND, source.log.name)
  end
  local is_elsewhere = source.is_cluster or state.path ~= path_of(source)
  if session.rows and source.id ~= state.id and is_elsewhere then
    errors.fail("exists", OTHER_SHARD, session.target.name)
  end
  local earlier = earlier_progress(session, state)
  if earlier then return earlier end
  session.notify(("topic '%s' of the source was replaced; mirroring it from its start"):format(
    source.log.name))
  return resume.after_rollback(session, state)
end

-- A compacted source still has every key. Other records could only be sent a second time, so that
-- needs a target without any of them: then it returns nil.
local function after_loss(session, state)
  local source, lost = session.source, nil
  for p, place in pairs(state.partitions) do
    local missing = session.target_check:missing(p, place, session.pace)
    if missing then lost, place.sent, place.sent_digest = (lost or 0) + missing, nil, nil end
  end
  local is_there = state.landmark and landmark.is_there(session.target, state.landmark)
  if is_there == false then lost = math.max(lost or 0, 1) end
  state.landmark = is_there and state.landmark or session.target_check.found
  lost = lost or upgrade.missing(session, state)
  if not lost then return state end
  if lost == 0 then
    -- A local row is more likely erased than lost, and must not return.
    local compares = source.is_compacted and (session.target.is_cluster or not session.rows)
    state.reconcile = compares and "values" or state.reconcile
    return state
  end
  if not is_table(session) then
    if session.target_check:are_all_lost(session.pace) then return nil end
    session.warn("target", TRUNCATED:format(session.target.name, lost, "they count as lost"))
    state.lost = state.lost + lost
    return state
  end
  session.notify(TRUNCATED:format(session.target.name, lost, "sending all keys again"))
  return resume.again(session, state)
end

-- A mirror without an id would delete the keys of this one, or has already sent its records.
local function is_taken(session)
  local target = session.target
  local text = target.source_id and target.progress_topic:get("", Target.key_of(target.name))
  if not text then return false end
  if target.config["cleanup.policy"]:find "compact" then return true end
  local other = progress.decode(text)
  return other.id == session.source.id and other.topic == session.source.log.name
    and other.target_id == target.log:id() and other.records > 0 and judge(session, other) == "same"
end

-- Returns how the source's records have reached the target before, as far as that is cheap to tell.
local function former_path(session)
  local source, target = session.source, session.target
  -- A clone has its original's status, and so has a source whose id was changed.
  local peer = mirror_status.peer(target.log.where, target.name)
  local statuses = source.is_cluster and {} or origins.statuses(source.log, "source", peer)
  for id, status in pairs(statuses) do
    if id ~= target.source_id and status.records > 0 then return ("as '%s'"):format(id) end
  end
  if target.is_cluster then return nil end
  for id, writer in pairs(origins.writers(target.log)) do
    local is_same = id ~= target.source_id and writer.records > 0 and writer.id == source.id
      and writer.topic == source.log.name
    if is_same and judge(session, writer) == "same" then return ("as '%s'"):format(id) end
  end
  return session.target_check:has_any(session.pace) and "with its id" or nil
end

local function first_progress(session, old)
  local target, state = session.target, from_start(session, old)
  if target:is_empty() then return state end
  if is_taken(session) then errors.fail("exists", TAKEN, target.name) end
  if not session.rows and adoption.continue_copy(session, state) then return state, true end
  if not target.source_id then errors.fail("exists", NOT_EMPTY, target.name) end
  if session.rows then
    local path = not old and former_path(session)
    if path then session.warn("renamed", RENAMED:format(path)) end
    return state
  end
  if old then state = resume.again(session, old) end -- Other sources have filled it again.
  local is_backup = adoption.skip_common(session, state)
  adoption.skip_seed(session, state)
  local path = not (old or is_backup) and former_path(session)
  if path then session.warn("renamed", RENAMED:format(path)) end
  if is_backup or path or (session.sent_before or 0) > 0 then protect_others(session, state) end
  return state, is_backup
end

local function after_deletion(session, old)
  local source, state, is_copied = session.source, first_progress(session, old)
  local lost = 0
  for p, place in pairs(not is_copied and old.partitions or {}) do
    local is_same = old.id == source.id and p < source.count
    local gone = math.min(is_same and source.log:earliest(p) or math.huge, place.position)
    lost = lost + math.max(0, gone - (place.first or gone))
  end
  if lost == 0 or not source.config["cleanup.policy"]:find "delete" then return state end
  session.warn("target", DELETED:format(session.target.name, lost))
  state.lost = state.lost + lost
  return state
end

-- Only the status tells that the target's store was replaced, or that its ledger was deleted.
local function without_progress(session)
  local source, state, is_copied = session.source, first_progress(session)
  if is_copied or (session.sent_before or 0) == 0 then return state end
  local is_harmless = session.target:is_empty()
  for _, place in pairs(source.config["cleanup.policy"]:find "delete" and state.partitions or {}) do
    is_harmless = is_harmless and place.position == 0
  end
  if not is_harmless then session.warn("target", FORGOTTEN:format(session.sent_before)) end
  return state
end

--- Returns the progress to go on from. It may add records to the session's chunk.
---@param session sediment.mirror.session
---@param text? string the progress in the target
---@return sediment.mirror.progress
function resume.progress(session, text)
  local source, target = session.source, session.target
  local state = text and progress.decode(text)
  if not state then return without_progress(session) end
  if state.target_id ~= target.log:id() or state.records > 0 and target:is_empty(true) then
    return after_deletion(session, state)
  end
  if state.topic ~= source.log.name then
    errors.fail("exists", "topic '%s' of the target has a mirror of '%s' with this source id",
      target.name, state.topic)
  end
  if (state.rows ~= nil) ~= (session.rows ~= nil) then
    errors.fail("exists", "topic '%s' of the target has a mirror %s the option changelog",
      target.name, state.rows and "with" or "without")
  end
  target.copied = progress.copied(state)
  -- The target was restored together with its progress.
  if (session.sent_before or 0) > state.records then protect_others(session, state) end
  local repaired = after_loss(session, state)
  if not repaired then return after_deletion(session, state) end
  state = repaired
  local verdict = judge(session, state)
  if verdict == "other" or verdict == "rewound" then
    return after_replacement(session, state, verdict)
  end
  if verdict == "unknown" and source.is_compacted then progress.doubt_source(state) end
  if DOUBTS[verdict] then session.warn("source", DOUBTS[verdict]:format(source.log.name)) end
  for _, place in pairs(verdict == "undone" and state.partitions or {}) do place.digest = nil end
  state.id, state.origin = source.id, source.origin
  state.path = session.rows and path_of(source)
  return state
end

return resume
