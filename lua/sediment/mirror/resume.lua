-- Decides where a mirror begins, from the progress in the target and the source as it is now.
-- Failures are raised as error objects.
local Journal = require "sediment.mirror.plain.journal"
local Partition = require "sediment.mirror.plain.partition"
local Target = require "sediment.mirror.target"
local call = require "sediment.admin.call"
local check = require "sediment.base.check"
local core = require "sediment.core"
local ends = require "sediment.mirror.ends"
local progress = require "sediment.mirror.progress"
local samples = require "sediment.mirror.samples"

local resume = {}

local must = call.must

local SESSION_MS = 6000
local NOT_EMPTY = "topic '%s' of the target has records that were not mirrored there: "
  .. "mirror to an empty topic, or give each source an id"
local REWOUND = "topic '%s' of the source has lost records that were mirrored, and may have others "
  .. "at their offsets. It was restored or truncated; mirror it with a new source id"
local UNPROVEN = "topic '%s' of the source has another id, and only some of its records could be "
  .. "compared; it is taken for the same log, so earlier records are not sent again"
local UNDONE = "topic '%s' of the source has lost records that were mirrored, as after a power "
  .. "failure or a rollback; the target keeps them"
local TRUNCATED = "topic '%s' of the target has lost records that were mirrored, at least %.0f; %s"

--- The place of a partition that the mirror has not read yet.
---@param source sediment.mirror.source
---@param p integer
---@param position integer
---@return sediment.mirror.place
function resume.new_place(source, p, position)
  local checked = (source.log:purge_floor(p) or -1) + 1
  return { position = position, checked = checked, read_ms = core.wall_ms() }
end

--- The progress of a mirror that reads its source from the start.
---@param session sediment.mirror.session
---@param old? sediment.mirror.progress whose counters go on
---@return sediment.mirror.progress
function resume.from_start(session, old)
  local source = session.source
  local state = {
    topic = source.log.name, id = source.id, origin = source.origin, places = {},
    target_id = session.target.log:id(), records = old and old.records or 0,
    lost = old and old.lost or 0, rejected = old and old.rejected or 0,
    clusters = old and old.clusters,
  }
  for p = 0, source.count - 1 do
    state.places[p] = resume.new_place(source, p, must(source.log:earliest(p)))
  end
  return state
end

local function adopt_places(session, state, journal, from)
  local target = session.target
  local times = target.config["message.timestamp.type"] ~= "LogAppendTime"
  for p = 0, math.min(session.source.count, must(target.log:count())) - 1 do
    local partition = Partition.new(from, target.log, journal, p, times, target.config)
    must(partition:begin())
    local copied = partition.state
    state.places[p] = { position = copied.from, checked = copied.checked, read_ms = 0 }
  end
  state.reconcile = session.source.is_compacted and "keys" or nil
  return true
end

-- Goes on where a plain `sediment copy` has ended. Returns nil if there was none.
local function adopt_copy(session)
  local log, source = session.target.log, session.source.log
  local group, message, code = log.store:group("sediment-copy." .. log.name)
  -- A mirror needs no permission for groups.
  if code ~= "not_found" and code ~= "unauthorized" then must(group, message, code) end
  if not (group and group.offsets[log.name]) then return nil end
  local from = ends.stored(source.store, source.topic, source.name, source.where)
  if log.is_cluster then ends.without_zero(from, function() end) end
  log.session_ms, log.waits = SESSION_MS, function() end
  local state, journal = resume.from_start(session), must(Journal.open(log))
  local done
  done, message, code = check.catch(adopt_places, session, state, journal, from)
  journal:close()
  if code == "exists" and session.target.source_id then return nil end
  return must(done, message, code == "offset_out_of_range" and "exists" or code) and state
end

local function first_progress(session, old)
  local target = session.target
  if target:is_empty() then return resume.from_start(session, old) end
  -- A mirror without an id would delete the keys of this one.
  local is_taken = target.source_id and target.config["cleanup.policy"]:find "compact"
    and target.ledger:get("", Target.key_of(target.name))
  if is_taken then
    call.fail("exists", "topic '%s' of the target belongs to a mirror without a source id",
      target.name)
  end
  local adopted = adopt_copy(session)
  if not (adopted or target.source_id) then call.fail("exists", NOT_EMPTY, target.name) end
  return adopted or resume.from_start(session, old)
end

-- An import gives the same records another topic id, but so does loading a corrected file.
local function judge_import(session, state)
  local source, verdict = session.source, "same"
  if source.is_compacted then return "unknown" end
  for p, place in pairs(state.places) do
    local has_all = not place.last or samples.has_all(source.log, p, place, session.pace)
    if has_all == false then return "other" end
    if not has_all then verdict = "unproven" end
  end
  return verdict
end

-- Returns "same", "unknown", "unproven", "undone", "rewound" or "other", for the whole topic.
local function judge(session, state)
  local source, found = session.source, {}
  for p, place in pairs(state.places) do
    local verdict = source:judge(p, place)
    if place.last or verdict ~= "unknown" then found[verdict] = true end
    local may_be_undone = verdict == "unknown" and place.last and not source.is_cluster
    if may_be_undone and place.last >= must(source.log:earliest(p)) then
      found.undone = found.undone or not source.log:may_compact(p)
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
  return found.other and "other" or found.undone and "undone" or found.unknown and "unknown"
    or "same"
end

-- A source that takes its id back from another one goes on where it was.
local function earlier_progress(session, state)
  local source, target = session.source, session.target
  if source.id == state.id or source.is_compacted then return nil end
  target.ledger:put(session.chunk, "/" .. state.id, progress.encode(state))
  local text = target.ledger:get("/" .. source.id)
  local earlier = text and progress.decode(text)
  if not earlier or earlier.target_id ~= state.target_id then return nil end
  if judge(session, earlier) == "rewound" then call.fail("exists", REWOUND, source.log.name) end
  earlier.records, earlier.lost, earlier.rejected = state.records, state.lost, state.rejected
  return earlier
end

local function after_replacement(session, state, verdict)
  local source = session.source
  if verdict == "rewound" and not source.is_compacted then
    call.fail("exists", REWOUND, source.log.name)
  end
  local earlier = earlier_progress(session, state)
  if earlier then return earlier end
  session.notify(("topic '%s' of the source was replaced; mirroring it from its start"):format(
    source.log.name))
  local fresh = resume.from_start(session, state)
  if source.is_compacted then fresh.reconcile, fresh.recreated_ms = "keys", core.wall_ms() end
  return fresh
end

-- A compacted source still has every key. Other records could only be sent a second time.
local function after_loss(session, state)
  local source, lost = session.source, nil
  for p, place in pairs(state.places) do
    local missing = session.arrivals:missing(p, place, session.pace)
    if missing then lost, place.sent, place.sent_digest = (lost or 0) + missing, nil, nil end
  end
  if not lost then return state end
  if lost == 0 then
    state.reconcile = source.is_compacted and "values" or state.reconcile
    return state
  end
  if not source.is_compacted then
    session.warn("target", TRUNCATED:format(session.target.name, lost, "they count as lost"))
    state.lost = state.lost + lost
    return state
  end
  session.notify(TRUNCATED:format(session.target.name, lost, "sending all keys again"))
  local fresh = resume.from_start(session, state)
  fresh.reconcile = "keys"
  return fresh
end

--- Returns the progress to go on from. It may add records to the session's chunk.
---@param session sediment.mirror.session
---@param text? string the progress in the target
---@return sediment.mirror.progress
function resume.progress(session, text)
  local source, target = session.source, session.target
  local state = text and progress.decode(text)
  if not state or state.target_id ~= target.log:id() or state.records > 0
    and target:is_empty(true) then
    return first_progress(session, state)
  end
  if state.topic ~= source.log.name then
    call.fail("exists", "topic '%s' of the target has a mirror of '%s' with this source id",
      target.name, state.topic)
  end
  state = after_loss(session, state)
  local verdict = judge(session, state)
  if verdict == "other" or verdict == "rewound" then
    return after_replacement(session, state, verdict)
  end
  if verdict == "unknown" and source.is_compacted then state.reconcile = "values" end
  local doubt = verdict == "unproven" and UNPROVEN or verdict == "undone" and UNDONE
  if doubt then session.warn("source", doubt:format(source.log.name)) end
  for _, place in pairs(verdict == "undone" and state.places or {}) do place.digest = nil end
  state.id, state.origin = source.id, source.origin
  return state
end

return resume
