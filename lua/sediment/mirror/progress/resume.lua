-- Decides where a session begins, from the progress in the target and both sides as they are now.
local Progress = require "sediment.mirror.progress"
local Target = require "sediment.mirror.target"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local existing_copies = require "sediment.mirror.progress.existing_copies"
local legacy = require "sediment.mirror.progress.legacy"
local origins = require "sediment.mirror.sharing.origins"
local other_senders = require "sediment.mirror.progress.other_senders"
local stops = require "sediment.mirror.progress.stops"

local resume = {}

local fail = errors.fail

local NOT_EMPTY = "topic '%s' of the target has records that were not mirrored there: "
  .. "mirror to an empty topic, or give each source an id"
local REWOUND = "topic '%s' of the source has lost records that were mirrored, and may have others "
  .. "at their offsets. It was restored or truncated; mirror it with a new source id, "
  .. "and the same name if retention.groups waits for it"
local ROWS_AHEAD = "topic '%s' of the source was restored or truncated, so the rows are newer than "
  .. "its events. Delete it, and let the connector take a new snapshot"
local OTHER_SHARD = "topic '%s' of the target has the rows of another store; mirror to a new "
  .. "topic, and give each source an id if they share it"
local TAKEN = "topic '%s' of the target belongs to a mirror without a source id"
local REPLACED = "topic '%s' of the source was replaced; mirroring it from its start"
local DELETED = "topic '%s' of the target was deleted, and the source no longer has %.0f of the "
  .. "offsets that were mirrored; they count as lost"
local NO_PROGRESS = "the target has no progress of this mirror, which has sent it %.0f records. It "
  .. "starts again: records that the target still has arrive twice, and those that neither side "
  .. "has are lost"
local SITES_DIFFER = "the sites differ: topic '%s' of the source was rebuilt or restored, and the "
  .. "records that it has lost do not return from the target, which retains them"
local FORWARDED_TWICE = "topic '%s' of the source was replaced, and holds records from elsewhere; "
  .. "those that were mirrored before arrive twice"
local SHARED_ID = "an earlier source has taken this source id back. If both are in use, give each "
  .. "an id of its own: they delete each other's keys"
local SENT_BEFORE = "the target already has this source's records, with its id, and now gets them "
  .. "again. Keys that the source has deleted since may remain there"
local TRUNCATED = "topic '%s' of the target has lost records that were mirrored, at least %.0f; %s"
-- For the verdicts of source_check.lua after which the mirror continues.
local SOURCE_WARNINGS = {
  imported = "topic '%s' of the source has another id, and only some of its records could be "
    .. "compared; it is taken for the same log, so earlier records are not sent again",
  undone = "topic '%s' of the source has lost records that were mirrored, as after a power "
    .. "failure or a rollback; the target keeps them",
  emptied = "topic '%s' of the source has deleted all records that could identify it. It is "
    .. "taken for the same log; if it was recreated, its deleted records were never mirrored",
}

-- Whether sending the source again is harmless, because the target is a table of it.
local function is_table(session) return session.source.is_compacted or session.rows ~= nil end

local function path_digest(source) return core.digest("", { { key = source.log.where } }) end

local function save_identities(session, progress)
  local source, target = session.source, session.target
  progress.id, progress.origin, progress.target_id = source.id, source.origin, target.local_id
  progress.store_id, progress.compacted = source.store_id, source.is_compacted and 1 or nil
  progress.source_topic_id = source.is_cluster and source.topic_id or nil
  progress.target_topic_id = target.is_cluster and target.topic_id or nil
  progress.path = session.rows and path_digest(source)
end

-- ---- starting from the source's start ----

-- Whether the source had already deleted records when a new progress began.
local function starts_late(progress)
  for _, part in pairs(progress.partitions) do
    if part.offset > 0 then return true end
  end
  return false
end

local function start_rows(session, progress, old)
  local is_same_target = old.target_id == progress.target_id
  progress.rows = is_same_target and old.rows or session.target.log:count()
  if old.id == progress.id then
    progress.columns, progress.needs_snapshot = old.columns, old.needs_snapshot
    if old.lacks == "snapshot" then progress.lacks = "snapshot" end
  end
  if not starts_late(progress) then return end
  progress.lacks = "events"
  local is_known = old.lacks == "events" and is_same_target and session.source:has_id_of(old)
  if not is_known then stops.note(session, "events", "start") end
end

local function from_start(session, old)
  local source = session.source
  old = old or { records = 0, lost = 0, rejected = 0 }
  local progress = {
    topic = source.log.name, partitions = {}, records = old.records, lost = old.lost,
    rejected = old.rejected, clusters = old.clusters, mutual = old.mutual,
  }
  save_identities(session, progress)
  for p = 0, source.count - 1 do
    progress.partitions[p] = source:new_partition(p, source.log:earliest(p))
  end
  if session.rows then start_rows(session, progress, old) end
  return progress
end

-- Has sharing/resent_records.lua examine the records that the source has now.
local function protect_other_writers(session, progress)
  local source, target = session.source, session.target
  if not (source.is_compacted and target.source_id and target:is_compacted()) then return end
  for p, part in pairs(progress.partitions) do
    part.replay_end = p < source.count and source.log:latest(p) or nil
  end
end

--- The progress of a mirror that sends its source a second time, and then compares the keys.
---@param session sediment.mirror.session
---@param old sediment.mirror.progress whose counters go on
---@return sediment.mirror.progress
function resume.again(session, old)
  local progress = from_start(session, old)
  local is_same_target = old.target_id == progress.target_id
    and not session.target_check:has_new_id(old)
  if is_same_target then progress.copied = old.copied end
  if is_table(session) then progress.reconcile = "keys" end
  protect_other_writers(session, progress)
  return progress
end

--- The same for a source that was rolled back or replaced.
---@param session sediment.mirror.session
---@param old sediment.mirror.progress
---@return sediment.mirror.progress
function resume.after_rollback(session, old)
  local source, progress = session.source, resume.again(session, old)
  progress.target_position = old.target_position
  progress.target_partition, progress.target_bytes = old.target_partition, old.target_bytes
  if is_table(session) then progress.recreated_ms = core.wall_ms() end
  if session.rows and progress.lacks ~= "events" then progress.needs_snapshot = 1 end

  local is_local_stream = not is_table(session) and not source.is_cluster
  if origins.is_mutual(session, progress) then
    session.warn("sites", SITES_DIFFER:format(source.log.name))
  elseif is_local_stream and existing_copies.has_any(source.log) then
    session.warn("repeated", FORWARDED_TWICE:format(source.log.name))
  end
  return progress
end

-- ---- a target without this mirror's records ----

-- A mirror without an id would delete the keys of this one, or has already sent its records.
local function is_taken(session)
  local target = session.target
  if not target.source_id then return false end
  local text = target.progress_topic:get("", Target.key_of(target.name))
  if not text then return false end
  if target:is_compacted() then return true end
  return other_senders.has_sent(session, Progress.decode(text))
end

-- Each of the next two returns whether the target has received the source's records before.
local function stop_if_sent_by_other(session)
  local id = session.target.source_id and other_senders.find(session)
  if id then stops.note(session, "sent", id) end
  return id ~= nil
end

local function warn_if_sent_without_progress(session)
  local was_sent = not session.target.is_cluster and session.target_check:has_own_record()
  if was_sent then session.warn("resent", SENT_BEFORE) end
  return was_sent
end

-- Also returns whether the target is a copy or a backup of the source.
local function first_progress(session, old)
  local target, progress = session.target, from_start(session, old)
  if target:is_empty() then return progress, false end
  if is_taken(session) then fail("exists", TAKEN, target.name) end
  local was_sent = not old and stop_if_sent_by_other(session)
  if not session.rows and existing_copies.continue_copy(session, progress) then
    if was_sent then protect_other_writers(session, progress) end
    return progress, true
  end
  if not target.source_id then fail("exists", NOT_EMPTY, target.name) end
  if session.rows then
    if not old then warn_if_sent_without_progress(session) end
    return progress, false
  end

  if old then progress = resume.again(session, old) end -- Other sources have filled it again.
  local is_backup = existing_copies.skip_common_prefix(session, progress)
  existing_copies.skip_copy_of_target(session, progress)
  local is_new_mirror = not old and not is_backup
  was_sent = was_sent or is_new_mirror and warn_if_sent_without_progress(session)
  if is_backup or was_sent or session.sent_before > 0 then
    protect_other_writers(session, progress)
  end
  return progress, is_backup
end

-- Counts the mirrored offsets that the source no longer has.
local function count_unrecoverable(source, old)
  local lost = 0
  for p, part in pairs(old.partitions) do
    local first, gone_until = Progress.first(part), part.offset
    if source:has_id_of(old) and p < source.count then
      gone_until = math.min(gone_until, source.log:earliest(p))
    end
    if first then lost = lost + math.max(0, gone_until - first.offset) end
  end
  return lost
end

local function after_target_deletion(session, old)
  local progress, is_copy = first_progress(session, old)
  if is_copy or not session.source.has_retention then return progress end
  local lost = count_unrecoverable(session.source, old)
  if lost > 0 then session.warn("target", DELETED:format(session.target.name, lost)) end
  progress.lost = progress.lost + lost
  return progress
end

-- Only the status tells that the target's store was replaced, or that the progress was deleted.
local function without_progress(session)
  local progress, is_copy = first_progress(session)
  if is_copy or session.sent_before == 0 then return progress end
  if not session.target:is_empty() or session.source.has_retention and starts_late(progress) then
    session.warn("target", NO_PROGRESS:format(session.sent_before))
  end
  return progress
end

-- ---- changes of the target ----

local function is_target_new(session, progress)
  local target = session.target
  if progress.target_id ~= target.local_id then return true end
  if not session.target_check:has_new_id(progress) then
    return progress.records > 0 and target:has_never_had_records()
  end
  -- A commit that was in flight may have reached the new topic. Its records must not arrive twice.
  local may_have_continued = target.source_id and not is_table(session)
  return not (may_have_continued and session.target_check:has_own_record())
end

-- A compacted source still has every key. Other records could only be sent a second time, so that
-- needs a target without any of them: then it returns nil.
local function repair_losses(session, progress)
  local target = session.target
  local lost = session.target_check:count_lost(progress)
    or legacy.find_target_position(session, progress)
  if not lost then return progress end
  if lost == 0 then
    -- A local row is more likely erased than lost, and must not return.
    local has_local_rows = session.rows and not target.is_cluster
    if session.source.is_compacted and not has_local_rows then progress.reconcile = "values" end
    return progress
  end
  if is_table(session) then
    table.insert(session.notices, TRUNCATED:format(target.name, lost, "sending all keys again"))
    return resume.again(session, progress)
  end
  if session.target_check:has_lost_all() then return nil end
  session.warn("target", TRUNCATED:format(target.name, lost, "they count as lost"))
  progress.lost = progress.lost + lost
  return progress
end

-- ---- changes of the source ----

-- A source that takes its source id back from another one resumes where it was.
local function swap_with_earlier_source(session, progress)
  local source, progress_topic = session.source, session.target.progress_topic
  progress_topic:put(session.chunk, "/" .. progress.id, Progress.encode(progress))
  local text = progress_topic:get("/" .. source.id)
  local earlier = text and Progress.decode(text)
  if not earlier or earlier.target_id ~= progress.target_id then return nil end
  if session.target_check:has_new_id(earlier) then return nil end
  if is_table(session) then
    session.warn("id", SHARED_ID)
    return nil
  end
  local verdict = session.source_check:compare(earlier)
  if verdict == "rewound" then fail("exists", REWOUND, source.log.name) end
  if verdict == "replaced" then return nil end
  earlier.records, earlier.lost = progress.records, progress.lost
  earlier.rejected = progress.rejected
  save_identities(session, earlier)
  return earlier
end

local function after_source_change(session, progress, verdict)
  local source = session.source
  if verdict == "rewound" and session.rows then fail("exists", ROWS_AHEAD, source.log.name) end
  if verdict == "rewound" and not source.is_compacted then
    fail("exists", REWOUND, source.log.name)
  end
  if source.id ~= progress.id then
    local is_other_store = source.is_cluster or progress.path ~= path_digest(source)
    if session.rows and is_other_store then fail("exists", OTHER_SHARD, session.target.name) end
    stop_if_sent_by_other(session)
    local earlier = swap_with_earlier_source(session, progress)
    if earlier then return earlier end
  end
  table.insert(session.notices, REPLACED:format(source.log.name))
  return resume.after_rollback(session, progress)
end

local function check_source(session, progress)
  local source, verdict = session.source, session.source_check:compare(progress)
  if verdict == "replaced" or verdict == "rewound" then
    return after_source_change(session, progress, verdict)
  end
  if verdict == "unknown" and source.is_compacted then Progress.doubt_source(progress) end
  if verdict == "undone" then
    for _, part in pairs(progress.partitions) do part.digest = nil end
  end
  local warning = SOURCE_WARNINGS[verdict]
  if warning then session.warn("source", warning:format(source.log.name)) end
  save_identities(session, progress)
  return progress
end

-- Whether following the source could delete keys that came from the store of the progress. A store
-- that continues the same log cannot: an import, or a restore from a tier that had every record.
local function endangers_keys(session, progress)
  local source = session.source
  local has_sent = progress.records > 0 or progress.copied ~= nil
  -- A topic that was created without its configs may get them later.
  local has_keys = is_table(session) or progress.compacted ~= nil
  if not (has_keys and has_sent) or session.target:is_empty() then return false end
  if origins.is_mutual(session, progress) then return false end -- The other site retains them.
  local verdict = session.source_check:compare(progress)
  if source.id == progress.id then return verdict ~= "same" end
  return verdict == "replaced"
end

-- A progress without a store id adopts the present source.
local function stop_if_other_store(session, progress)
  local is_other_store = progress.store_id and progress.store_id ~= session.source.store_id
  if not (is_other_store and endangers_keys(session, progress)) then return end
  stops.note(session, "store", ("%s %.0f"):format(progress.store_id, progress.records))
end

local function check_same_mirror(session, progress)
  local name = session.target.name
  if progress.topic ~= session.source.log.name then
    fail("exists", "topic '%s' of the target has a mirror of '%s' with this source id", name,
      progress.topic)
  end
  if (progress.rows ~= nil) ~= (session.rows ~= nil) then
    fail("exists", "topic '%s' of the target has a mirror %s the option changelog", name,
      progress.rows and "with" or "without")
  end
end

--- Returns the progress to go on from. It may add records to the session's chunk, and note stops.
---@param session sediment.mirror.session
---@param text? string the progress in the target
---@return sediment.mirror.progress
function resume.progress(session, text)
  if not text then return without_progress(session) end
  local progress = Progress.decode(text)
  stop_if_other_store(session, progress)
  if is_target_new(session, progress) then return after_target_deletion(session, progress) end
  check_same_mirror(session, progress)

  session.target.copied = Progress.copied(progress)
  local is_target_restored = session.sent_before > progress.records
  if is_target_restored then protect_other_writers(session, progress) end
  local repaired = repair_losses(session, progress)
  if not repaired then return after_target_deletion(session, progress) end
  return check_source(session, repaired)
end

return resume
