-- Updates the overlay of a shared table whose file this process cannot write.
--
-- A round reads each partition to its cut, and then publishes all that it has read. The cut is kept
-- in the overlay, so that any coroutine can continue the round. A round on a cluster that has no
-- cut ends when no read has stopped within a batch.
local Overlay = require "sediment.table.shared.overlay"
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local record_size = require "sediment.topic.record_size"
local run_round = require "sediment.table.update.round"
local same_log = require "sediment.table.update.same_log"
local steps = require "sediment.table.shared.update_steps"
local sync = require "sediment.table.update.partition_sync"
local versions = require "sediment.table.rules.versions"

local STEP_BYTES, RECORD_BYTES = 256 * 1024, 256
local TOO_LARGE = "the file of the table %s lacks more records than may be kept in memory"

---@type table
local follower = {}

local must = failures.must

-- Whether another coroutine has published or abandoned the round.
local function is_outdated(round) return round.overlay.cut ~= round.cut end

local function abandon(round)
  if not is_outdated(round) then round.overlay.cut = false end
  return false
end

-- The next attempt starts a new overlay, without the file.
local function reject_overlay(round)
  local tbl = round.tbl
  tbl.overlay, tbl.rejected_build = false, round.overlay.build or tbl.rejected_build
  return false
end

local function key_removals_in_file(tbl)
  local sum = 0
  for p = 0, tbl.partitions - 1 do
    local _, _, _, _, _, _, _, _, count = tbl.map:position(p)
    sum = sum + (count or 0)
  end
  return sum
end

-- Returns the build of the table's file, or false if an overlay cannot be based on it.
local function usable_build(tbl, key_removals)
  tbl.map = tbl.map or tbl.log.map_open(tbl.topic) or false --[[@as any]]
  if not tbl.map then return false end
  tbl.map:attach()
  local build = select(3, tbl.map:count())
  if not build or build == tbl.rejected_build then return false end
  if key_removals > 0 and key_removals_in_file(tbl) ~= key_removals then return false end
  -- Only a writer can give the file its tree, and none may ever be asked to.
  local needs_tree = tbl.ordered and not tbl.writable
  if needs_tree and not tbl.map:is_ordered() then return false end
  return build
end

local function is_of_other_topic(tbl, overlay)
  if not tbl.log.topic_id then return false end
  if overlay.topic_id == nil then
    local saved = overlay.build and tbl.log.saved_topic_id(tbl, overlay.build)
    local id = saved or same_log.ask_for_id(tbl)
    overlay.topic_id = overlay.topic_id or id -- Another coroutine may have been first.
  end
  return same_log.is_replaced(tbl, overlay.topic_id)
end

function follower.begin(round, count)
  local tbl = round.tbl
  tbl.partitions = count
  local key_removals = backend.key_removals(tbl)
  local build, old = usable_build(tbl, key_removals), tbl.overlay
  if not old or old.build ~= build or old.key_removals ~= key_removals then
    tbl.overlay = Overlay.new(build and tbl.map, count, tbl.ordered)
    tbl.overlay.build, tbl.overlay.key_removals = build, key_removals
    if tbl.source then tbl.unreported = tbl.unreported + 1 end
  end
  local overlay = tbl.overlay
  if overlay ~= round.overlay then
    -- A round that has already begun may end before records that this one must read.
    round.overlay, round.wanted, round.has_renewed = overlay, overlay.rounds + 1, false
  end
  if overlay.is_unusable then return reject_overlay(round) end
  local lacks_tombstones = count > 1 and not overlay.keeps_tombstones
  local has_lost_partition = overlay.reading[count] and not tbl.log.pins_topic
  if lacks_tombstones or has_lost_partition then return reject_overlay(round) end
  if not is_of_other_topic(tbl, overlay) then return true end
  return overlay == tbl.overlay and reject_overlay(round)
end

function follower.cut(round, count)
  local tbl, overlay = round.tbl, round.overlay
  local function shown(p) return overlay.partitions[p] and overlay.partitions[p].position end
  while not overlay.cut or overlay.cut.count ~= count do
    local rounds = overlay.rounds
    local cut = must(tbl.log.cut(tbl, count, shown))
    if not cut then return false end
    if overlay.rounds == rounds then -- Otherwise another coroutine has begun a round meanwhile.
      overlay.cut, overlay.rounds, cut.count = cut, rounds + 1, count
    end
  end
  return overlay.cut
end

local function has_last_record(round, p, own)
  local last = own.last
  if last then
    local digest = same_log.digest_of(own.last_key, last.value, last.timestamp)
    local fingerprint = { offset = last.offset, digest = digest }
    return same_log.has_record(round.tbl, round.overlay, p, fingerprint, same_log.digest_of)
  end
  local has_only_skipped = own.is_empty and own.position > math.max(own.start, 0)
  return not has_only_skipped or same_log.has_none_before(round.tbl, p, own.position)
end

-- Moves on to where the file is. Returns false if that is corrupt, or of another log.
local function follow_base(round, p, own)
  local tbl = round.tbl
  local filed, checked, start, last, hash, read_ms = tbl.map:position(p)
  if not filed then return false end
  if start < 0 then return true end
  local must_verify = round.verifies or not own.base_position
  if must_verify and not same_log.matches_file(tbl, p, last, hash) then return false end

  if filed >= own.position then
    if own.base_position then tbl.unreported = tbl.unreported + filed - own.position end
    if tbl.log.read_at then
      own.read_at = math.max(own.read_at or -math.huge, tbl.log.read_at(tbl, read_ms))
    end
    own.position, own.is_partial = filed, false
  end
  if filed ~= own.base_position then round.overlay.stale = true end
  own.base_position, own.is_empty = filed, own.is_empty and last < 0
  own.checked, own.start = math.max(own.checked, checked), math.max(own.start, start)
  return true
end

function follower.enter(round, p)
  local overlay = round.overlay
  if is_outdated(round) then return false end
  local own = overlay.reading[p]
    or { position = 0, checked = 0, start = -1, purge_floor = -1, is_empty = true }
  overlay.reading[p], round.has_read = own, false
  if round.verifies and not has_last_record(round, p, own) then return follower.rebuild(round) end
  if overlay.base and not follow_base(round, p, own) then return follower.rebuild(round) end
  return true
end

-- A copy, because other coroutines advance the overlay while this one waits for the bounds.
function follower.progress(round, p)
  local copy = {}
  for name, value in pairs(round.overlay.reading[p]) do copy[name] = value end
  return copy
end

function follower.rebuild(round)
  if is_outdated(round) then return false end
  return reject_overlay(round)
end

-- A record that retention is about to remove may have a successor past the cut.
local function needs_later_cut(round, p, own, bounds)
  if round.has_renewed or own.is_empty then return false end
  local goal = round.cut[p + 1]
  return goal ~= nil and bounds.log_end > goal
end

function follower.advance(round, p, bounds)
  local overlay, own = round.overlay, round.overlay.reading[p]
  if is_outdated(round) then return false end
  local has_start_moved = bounds.start > own.start
  if has_start_moved and needs_later_cut(round, p, own, bounds) then
    round.has_renewed = true
    return abandon(round)
  end
  if has_start_moved or bounds.purge_floor > own.purge_floor then overlay.stale = true end
  own.start, own.position = math.max(own.start, bounds.start), math.max(own.position, bounds.start)
  own.checked = math.max(own.checked, bounds.checked)
  own.purge_floor = math.max(own.purge_floor, bounds.purge_floor)
  return true
end

local function add_record(round, own, key, version)
  local tbl, overlay = round.tbl, round.overlay
  if key then overlay:add(key, version) end
  if not version.value and tbl.partitions > 1 then
    own.kept_since = own.kept_since or core.monotonic_ms()
  end
  if versions.is_cleaned_up(version, 0, own.purge_floor) then overlay.stale = true end
  own.position, own.is_empty, own.is_partial = version.offset + 1, false, true
  own.last, own.last_key = version, key
  tbl.unreported = tbl.unreported + 1
end

local function pace(round, bytes)
  round.work = round.work + RECORD_BYTES + bytes
  if round.work < STEP_BYTES then return end
  round.work, round.steps = 0, round.steps + 1
  local bytes_max = round.tbl.life.overlay_bytes_max -- A dry run sets it while it opens a table.
  if bytes_max and round.steps * STEP_BYTES >= bytes_max then
    failures.fail("too_large", TOO_LARGE:format(round.tbl.name))
  end
  must(steps.pause(round.tbl, steps.MORE, round.steps))
end

local function add_records(reader, round, p, goal)
  local own = round.overlay.reading[p]
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if is_outdated(round) then return false end
    if not offset then failures.check_read(key, value) end
    if not offset or offset >= goal then
      local reached = math.min(offset or reader:position() or 0, goal)
      if reached >= own.position then own.position, own.is_partial = reached, false end
      return true
    end
    if offset >= own.position then -- Another coroutine may have overtaken this one.
      add_record(round, own, key, {
        partition = p, offset = offset, timestamp = timestamp, value = value,
        deadline = headers and core.deadline(headers),
      })
    end
    pace(round, record_size(key, value, headers))
  end
end

function follower.read(round, p)
  local own, goal = round.overlay.reading[p], round.cut[p + 1] or math.huge
  local has_read = round.has_read
  round.has_read = true
  if own.position >= goal then
    -- If another read is needed, compaction has replaced a record with one past the cut.
    return not has_read or abandon(round)
  end
  local reader = sync.reader(round, p, own.position, round.cut[p + 1])
  return failures.with_reader(reader, add_records, round, p, goal) and not is_outdated(round)
end

function follower.finish(round, p, bounds, began_ms)
  local own = round.overlay.reading[p]
  own.read_at = began_ms
  if own.position == bounds.log_end then own.is_partial = false end
  return true
end

function follower.publish(round, count)
  local overlay = round.overlay
  if is_outdated(round) then return false end
  for p = 0, count - 1 do
    local own, shown = overlay.reading[p], overlay.partitions[p]
    if own.is_partial and not round.cut[p + 1] then return false end
    assert(not shown or shown.position <= own.position, "a published position must not go back")
  end
  overlay:publish()
  overlay.cut, overlay.published_round = false, overlay.rounds
  return true
end

-- It makes no difference which coroutine has published the round.
function follower.conclude(round, done, code)
  local tbl, overlay = round.tbl, round.overlay
  if code == "unknown_topic" then tbl.overlay = false end
  if done == nil then return nil end
  if overlay.cut == round.outdated_cut then overlay.cut = false end
  if overlay ~= tbl.overlay or overlay.published_round < round.wanted then return false end
  tbl.source = overlay
  return true
end

---@param tbl table
---@return true?, string?, string?
return function(tbl)
  local verifies = not tbl.log.pins_topic and same_log.is_due(tbl)
  if verifies then tbl.verified_ms = core.monotonic_ms() end
  return run_round({ tbl = tbl, work = 0, steps = 0, verifies = verifies }, follower)
end
