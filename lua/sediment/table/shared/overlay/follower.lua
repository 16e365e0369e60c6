-- Updates the overlay of a shared table whose file this process cannot write.
--
-- A round reads each partition to its goal, and then publishes all that it has read. It is kept in
-- the overlay, so that any coroutine can continue it. A round on a cluster that has no goals ends
-- when no read has stopped within a batch.
local Overlay = require "sediment.table.shared.overlay"
local core = require "sediment.core"
local record_size = require "sediment.topic.record_size"
local run_round = require "sediment.table.update.round"
local same_log = require "sediment.table.update.same_log"
local steps = require "sediment.table.shared.steps"
local sync = require "sediment.table.update.sync"
local versions = require "sediment.table.rules.versions"

local STEP_BYTES, RECORD_BYTES, VERIFY_MS = 256 * 1024, 256, 1000

local follower = {}

local function abandon_round(job)
  if job.overlay.round == job.cut then job.overlay.round = false end
  return false
end

-- The next attempt starts a new overlay, without the file.
local function reject_overlay(job)
  local state = job.state
  state.overlay, state.rejected_build = false, job.overlay.build or state.rejected_build
  return false
end

function follower.read(job, p)
  local state, own, goal = job.state, job.overlay.reading[p], job.cut[p + 1] or math.huge
  -- Compaction has replaced a record with one past the goal.
  if job.has_read and own.position >= goal then return abandon_round(job) end
  job.has_read = true
  if own.position >= goal then return true end
  local reader, message, code = sync.reader(job, p, own.position, job.cut[p + 1])
  if not reader then return nil, message, code end
  while not code do
    local offset, key, value, timestamp, headers = reader:next()
    if job.overlay.round ~= job.cut then break end
    if not offset and key then
      message, code = key, value
      break
    elseif not offset or offset >= goal then
      local reached = math.min(offset or reader:position() or 0, goal)
      if reached >= own.position then own.position, own.is_partial = reached, false end
      break
    end
    if offset >= own.position then -- Another coroutine may have overtaken this one.
      local version = { partition = p, offset = offset, timestamp = timestamp, value = value }
      version.deadline = headers and core.deadline(headers)
      if key then job.overlay:add(key, version) end
      if not value and state.partitions > 1 then
        own.kept_since = own.kept_since or core.monotonic_ms()
      end
      job.overlay.stale = job.overlay.stale or versions.is_expired(version, 0, own.purge_floor)
      own.position, own.is_empty, state.unreported = offset + 1, false, state.unreported + 1
      own.is_partial, own.last, own.last_key = true, version, key
    end
    job.work = job.work + RECORD_BYTES + record_size(key, value, headers)
    if job.work >= STEP_BYTES then
      job.work, job.steps = 0, job.steps + 1
      message, code = select(2, steps.pause(state, steps.MORE, job.steps))
    end
  end
  reader:close()
  if code then return nil, message, code end
  return job.overlay.round == job.cut
end

local function follow_base(job, p, own)
  local state = job.state
  local position, checked, start, last, hash, read_ms = state.map:position(p)
  if not position or start < 0 then return position ~= false end
  if not own.base_position or job.verifies then
    local matches, message, code = same_log.matches_file(state, p, last, hash)
    if not matches then return matches, message, code end
  end
  if own.base_position and position > own.position then
    state.unreported = state.unreported + position - own.position
  end
  if position >= own.position and state.log.read_at then
    own.read_at = math.max(own.read_at or -math.huge, state.log.read_at(state, read_ms))
  end
  if position >= own.position then own.is_partial = false end
  job.overlay.stale = job.overlay.stale or position ~= own.base_position
  own.base_position, own.is_empty = position, own.is_empty and last < 0
  own.position, own.checked = math.max(own.position, position), math.max(own.checked, checked)
  own.start = math.max(own.start, start)
  return true
end

local function has_last_record(job, p, own)
  local last, last_key = own.last, own.last_key
  if not job.verifies then return true end
  if not last then
    if not own.is_empty or own.position <= math.max(own.start, 0) then return true end
    return same_log.has_none_before(job.state, p, own.position)
  end
  return same_log.has_record(job.state, job.overlay, p, last.offset, function(key, value, timestamp)
    return key == last_key and value == last.value and timestamp == last.timestamp
  end)
end

-- A copy, because other coroutines advance the overlay while this one waits for the bounds.
function follower.place(job, p)
  local place = {}
  for name, value in pairs(job.overlay.reading[p]) do place[name] = value end
  return place
end

function follower.rebuild(job) return job.overlay.round == job.cut and reject_overlay(job) end

function follower.advance(job, p, bounds)
  local overlay, own = job.overlay, job.overlay.reading[p]
  if overlay.round ~= job.cut then return false end
  -- A record that is about to expire may have a successor past the goal.
  local expires = bounds.start > own.start and not own.is_empty
  if expires and bounds.log_end > (job.cut[p + 1] or math.huge) and not job.has_renewed then
    job.has_renewed = true
    return abandon_round(job)
  end
  overlay.stale = overlay.stale or bounds.start > own.start or bounds.purge_floor > own.purge_floor
  own.start, own.position = math.max(own.start, bounds.start), math.max(own.position, bounds.start)
  own.checked = math.max(own.checked, bounds.checked)
  own.purge_floor = math.max(own.purge_floor, bounds.purge_floor)
  return true
end

function follower.finish(job, p, bounds, began_ms)
  local own = job.overlay.reading[p]
  own.read_at, own.is_partial = began_ms, own.is_partial and own.position ~= bounds.log_end
  return true
end

local function usable_build(state)
  state.map = state.map or state.log.map_open(state.topic) or false --[[@as any]]
  if not state.map then return false end
  state.map:attach()
  local build = select(3, state.map:count()) or false
  if not build or build == state.rejected_build then return false end
  -- Only a writer can give the file its tree, and none may ever be asked to.
  if state.ordered and not state.writable and not state.map:is_ordered() then return false end
  return build
end

function follower.begin(job, count)
  local state = job.state
  state.partitions = count
  local build = usable_build(state)
  if not state.overlay or state.overlay.build ~= build then
    state.overlay = Overlay.new(build and state.map, count, state.ordered)
    state.overlay.build, state.unreported = build, state.unreported + (state.source and 1 or 0)
  end
  local overlay = state.overlay
  if overlay ~= job.overlay then
    -- A round that has already begun may end before records that this one must read.
    job.overlay, job.wanted, job.has_renewed = overlay, overlay.rounds + 1, false
  end
  local lacks_tombstones = count > 1 and not overlay.keeps_tombstones
  local is_recreated = overlay.reading[count] and not state.log.knows_topic_ids
  if overlay.is_unusable or lacks_tombstones or is_recreated then return reject_overlay(job) end
  return true
end

function follower.cut(job, count)
  local state, overlay = job.state, job.overlay
  while not overlay.round or overlay.round.count ~= count do
    local rounds = overlay.rounds
    local cut, message, code = state.log.cut(state, count, function(p)
      return overlay.partitions[p] and overlay.partitions[p].position
    end)
    if not cut then return cut, message, code end
    if overlay.rounds == rounds then -- Otherwise another coroutine has begun a round meanwhile.
      overlay.round, overlay.rounds, cut.count = cut, rounds + 1, count
    end
  end
  return overlay.round
end

function follower.enter(job, p)
  local overlay = job.overlay
  if overlay.round ~= job.cut then return false end
  local own = overlay.reading[p]
    or { position = 0, checked = 0, start = -1, purge_floor = -1, is_empty = true }
  overlay.reading[p], job.has_read = own, false
  local done, message, code = has_last_record(job, p, own)
  if done and overlay.base then done, message, code = follow_base(job, p, own) end
  if done == false then return follower.rebuild(job) end
  return done, message, code
end

function follower.publish(job, count)
  local overlay = job.overlay
  if overlay.round ~= job.cut then return false end
  for p = 0, count - 1 do
    local own, shown = overlay.reading[p], overlay.partitions[p]
    if own.is_partial and not job.cut[p + 1] then return false end
    assert(not shown or shown.position <= own.position, "a published position must not go back")
  end
  overlay:publish()
  overlay.round, overlay.published_round = false, overlay.rounds
  return true
end

-- It makes no difference which coroutine has published the round.
function follower.conclude(job, done, message, code)
  local state, overlay = job.state, job.overlay
  if code == "unknown_topic" then state.overlay = false end
  if done == nil then return nil, message, code end
  if overlay.round == job.outdated_cut then overlay.round = false end
  if overlay ~= state.overlay or overlay.published_round < job.wanted then return false end
  state.source = overlay
  return true
end

---@param state table
---@return true?, string?, string?
return function(state)
  local now = core.monotonic_ms()
  local verifies = not state.log.knows_topic_ids and now - state.verified_ms >= VERIFY_MS
  if verifies then state.verified_ms = now end
  return run_round({ state = state, work = 0, steps = 0, verifies = verifies }, follower)
end
