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

local function abandon_round(round)
  if round.overlay.round == round.cut then round.overlay.round = false end
  return false
end

-- The next attempt starts a new overlay, without the file.
local function reject_overlay(round)
  local tbl = round.tbl
  tbl.overlay, tbl.rejected_build = false, round.overlay.build or tbl.rejected_build
  return false
end

function follower.read(round, p)
  local tbl, own, goal = round.tbl, round.overlay.reading[p], round.cut[p + 1] or math.huge
  -- Compaction has replaced a record with one past the goal.
  if round.has_read and own.position >= goal then return abandon_round(round) end
  round.has_read = true
  if own.position >= goal then return true end
  local reader, message, code = sync.reader(round, p, own.position, round.cut[p + 1])
  if not reader then return nil, message, code end
  while not code do
    local offset, key, value, timestamp, headers = reader:next()
    if round.overlay.round ~= round.cut then break end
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
      if key then round.overlay:add(key, version) end
      if not value and tbl.partitions > 1 then
        own.kept_since = own.kept_since or core.monotonic_ms()
      end
      round.overlay.stale = round.overlay.stale or versions.is_expired(version, 0, own.purge_floor)
      own.position, own.is_empty, tbl.unreported = offset + 1, false, tbl.unreported + 1
      own.is_partial, own.last, own.last_key = true, version, key
    end
    round.work = round.work + RECORD_BYTES + record_size(key, value, headers)
    if round.work >= STEP_BYTES then
      round.work, round.steps = 0, round.steps + 1
      message, code = select(2, steps.pause(tbl, steps.MORE, round.steps))
    end
  end
  reader:close()
  if code then return nil, message, code end
  return round.overlay.round == round.cut
end

local function follow_base(round, p, own)
  local tbl = round.tbl
  local position, checked, start, last, hash, read_ms = tbl.map:position(p)
  if not position or start < 0 then return position ~= false end
  if not own.base_position or round.verifies then
    local matches, message, code = same_log.matches_file(tbl, p, last, hash)
    if not matches then return matches, message, code end
  end
  if own.base_position and position > own.position then
    tbl.unreported = tbl.unreported + position - own.position
  end
  if position >= own.position and tbl.log.read_at then
    own.read_at = math.max(own.read_at or -math.huge, tbl.log.read_at(tbl, read_ms))
  end
  if position >= own.position then own.is_partial = false end
  round.overlay.stale = round.overlay.stale or position ~= own.base_position
  own.base_position, own.is_empty = position, own.is_empty and last < 0
  own.position, own.checked = math.max(own.position, position), math.max(own.checked, checked)
  own.start = math.max(own.start, start)
  return true
end

local function has_last_record(round, p, own)
  local last, last_key = own.last, own.last_key
  if not round.verifies then return true end
  if not last then
    if not own.is_empty or own.position <= math.max(own.start, 0) then return true end
    return same_log.has_none_before(round.tbl, p, own.position)
  end
  return same_log.has_record(round.tbl, round.overlay, p, last.offset, function(key, value, timestamp)
    return key == last_key and value == last.value and timestamp == last.timestamp
  end)
end

-- A copy, because other coroutines advance the overlay while this one waits for the bounds.
function follower.place(round, p)
  local place = {}
  for name, value in pairs(round.overlay.reading[p]) do place[name] = value end
  return place
end

function follower.rebuild(round) return round.overlay.round == round.cut and reject_overlay(round) end

function follower.advance(round, p, bounds)
  local overlay, own = round.overlay, round.overlay.reading[p]
  if overlay.round ~= round.cut then return false end
  -- A record that is about to expire may have a successor past the goal.
  local expires = bounds.start > own.start and not own.is_empty
  if expires and bounds.log_end > (round.cut[p + 1] or math.huge) and not round.has_renewed then
    round.has_renewed = true
    return abandon_round(round)
  end
  overlay.stale = overlay.stale or bounds.start > own.start or bounds.purge_floor > own.purge_floor
  own.start, own.position = math.max(own.start, bounds.start), math.max(own.position, bounds.start)
  own.checked = math.max(own.checked, bounds.checked)
  own.purge_floor = math.max(own.purge_floor, bounds.purge_floor)
  return true
end

function follower.finish(round, p, bounds, began_ms)
  local own = round.overlay.reading[p]
  own.read_at, own.is_partial = began_ms, own.is_partial and own.position ~= bounds.log_end
  return true
end

local function usable_build(tbl)
  tbl.map = tbl.map or tbl.log.map_open(tbl.topic) or false --[[@as any]]
  if not tbl.map then return false end
  tbl.map:attach()
  local build = select(3, tbl.map:count()) or false
  if not build or build == tbl.rejected_build then return false end
  -- Only a writer can give the file its tree, and none may ever be asked to.
  if tbl.ordered and not tbl.writable and not tbl.map:is_ordered() then return false end
  return build
end

function follower.begin(round, count)
  local tbl = round.tbl
  tbl.partitions = count
  local build = usable_build(tbl)
  if not tbl.overlay or tbl.overlay.build ~= build then
    tbl.overlay = Overlay.new(build and tbl.map, count, tbl.ordered)
    tbl.overlay.build, tbl.unreported = build, tbl.unreported + (tbl.source and 1 or 0)
  end
  local overlay = tbl.overlay
  if overlay ~= round.overlay then
    -- A round that has already begun may end before records that this one must read.
    round.overlay, round.wanted, round.has_renewed = overlay, overlay.rounds + 1, false
  end
  local lacks_tombstones = count > 1 and not overlay.keeps_tombstones
  local is_recreated = overlay.reading[count] and not tbl.log.pins_topic
  if overlay.is_unusable or lacks_tombstones or is_recreated then return reject_overlay(round) end
  return true
end

function follower.cut(round, count)
  local tbl, overlay = round.tbl, round.overlay
  while not overlay.round or overlay.round.count ~= count do
    local rounds = overlay.rounds
    local cut, message, code = tbl.log.cut(tbl, count, function(p)
      return overlay.partitions[p] and overlay.partitions[p].position
    end)
    if not cut then return cut, message, code end
    if overlay.rounds == rounds then -- Otherwise another coroutine has begun a round meanwhile.
      overlay.round, overlay.rounds, cut.count = cut, rounds + 1, count
    end
  end
  return overlay.round
end

function follower.enter(round, p)
  local overlay = round.overlay
  if overlay.round ~= round.cut then return false end
  local own = overlay.reading[p]
    or { position = 0, checked = 0, start = -1, purge_floor = -1, is_empty = true }
  overlay.reading[p], round.has_read = own, false
  local done, message, code = has_last_record(round, p, own)
  if done and overlay.base then done, message, code = follow_base(round, p, own) end
  if done == false then return follower.rebuild(round) end
  return done, message, code
end

function follower.publish(round, count)
  local overlay = round.overlay
  if overlay.round ~= round.cut then return false end
  for p = 0, count - 1 do
    local own, shown = overlay.reading[p], overlay.partitions[p]
    if own.is_partial and not round.cut[p + 1] then return false end
    assert(not shown or shown.position <= own.position, "a published position must not go back")
  end
  overlay:publish()
  overlay.round, overlay.published_round = false, overlay.rounds
  return true
end

-- It makes no difference which coroutine has published the round.
function follower.conclude(round, done, message, code)
  local tbl, overlay = round.tbl, round.overlay
  if code == "unknown_topic" then tbl.overlay = false end
  if done == nil then return nil, message, code end
  if overlay.round == round.outdated_cut then overlay.round = false end
  if overlay ~= tbl.overlay or overlay.published_round < round.wanted then return false end
  tbl.source = overlay
  return true
end

---@param tbl table
---@return true?, string?, string?
return function(tbl)
  local now = core.monotonic_ms()
  local verifies = not tbl.log.pins_topic and now - tbl.verified_ms >= VERIFY_MS
  if verifies then tbl.verified_ms = now end
  return run_round({ tbl = tbl, work = 0, steps = 0, verifies = verifies }, follower)
end
