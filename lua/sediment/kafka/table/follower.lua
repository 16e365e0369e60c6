-- Updates a shared table from a cluster. Every process asks for the log ends, but only the holder
-- of a lease fetches records, up to its cut. The lease only saves traffic: a record that arrives
-- twice is skipped.
--
-- Functions return false if the table is being rebuilt, so that the round must start again.
local background = require "sediment.table.update.background"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local run_round = require "sediment.table.update.round"
local same_log = require "sediment.table.update.same_log"
local fingerprints = require "sediment.kafka.table.fingerprints"
local steps = require "sediment.table.shared.update_steps"
local sync = require "sediment.table.update.partition_sync"

local shared = {}

---@type table
local follower = {}

local RECORDS_PER_STEP, BYTES_PER_RECORD = 512, 256
local RENEW_MS, CLOCK_SKEW_MS, LOCKED_PAUSE_MS = 1000, 2000, 2
local RECREATED = "the topic was deleted and recreated"
local TOO_OLD = "compaction may have removed unread tombstones (delete.retention.ms)"

local must = failures.must
local round_count = 0

--- Converts the time at which a partition was read to the monotonic clock.
---@param tbl table
---@param read_ms integer
---@return number
function shared.read_at(tbl, read_ms)
  local age = tbl.log.now(tbl.store) - read_ms
  if age < -CLOCK_SKEW_MS then return -math.huge end
  return core.monotonic_ms() - age
end

local function pause(round, status)
  round.steps = round.steps + 1
  if status == steps.LOCKED and steps.may_block(round.tbl) then core.sleep_ms(LOCKED_PAUSE_MS) end
  must(steps.pause(round.tbl, status, round.steps))
end

-- Repeats a method of the map (csrc/lua/table/feed.c) until it has taken effect.
local function change(round, method, ...)
  local map = round.tbl.map
  while true do
    local status, build, code = map[method](map, steps.may_block(round.tbl), round.build, ...)
    must(status, build, code)
    if build ~= round.build then
      round.build = build
      return false
    end
    round.is_rewriting = status == steps.REWRITING
    if status == steps.DONE then return true end
    pause(round, status)
    if round.is_rewriting then return true end
  end
end

-- One batch can take longer on a slow link than the lease lasts. The other processes would then
-- fetch it too, and slow each other down until all of them time out.
local function take_lease(round)
  local tbl = round.tbl
  round.has_lease = true
  if not change(round, "lease", round.id, true) then return false end
  function tbl.keep_lease()
    if round.has_lease and not tbl.closed then tbl.map:lease(false, round.build, round.id, true) end
  end
  return true
end

local function release_lease(round)
  local tbl = round.tbl
  if round.has_lease and not tbl.closed then tbl.map:lease(true, round.build, round.id, false) end
  round.has_fetched, round.has_lease = {}, false
end

local function published_in(round, p) return select(8, round.tbl.map:position(p, true)) or -1 end

-- Returns the position that the reader has reached, or false.
local function apply_all(reader, round, p, last, hash)
  local work, renewed_ms = 0, core.monotonic_ms()
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset then
      failures.check_read(key, value)
      return must(reader:position())
    end
    if offset == last and round.tbl.map:hash(key, value, timestamp) ~= hash then
      change(round, "discard", RECREATED)
      return false
    end
    local deadline = headers and core.deadline(headers)
    if not change(round, "apply", p, offset, key, value, timestamp, deadline) then return false end

    work = work + 1 + #(value or "") / BYTES_PER_RECORD
    if work >= RECORDS_PER_STEP then
      work = 0
      pause(round, steps.MORE)
    end
    if core.monotonic_ms() - renewed_ms > RENEW_MS then
      renewed_ms = core.monotonic_ms()
      if not change(round, "lease", round.id, true) then return false end
    end
  end
end

-- It reads the last applied record again, since another log would otherwise be mixed into a file
-- that outlives this process.
function follower.read(round, p, bounds)
  round.has_fetched[p] = true
  if not take_lease(round) then return false end
  local position, _, start, last, hash, _, _, published = round.tbl.map:position(p, true)
  if not position then return false end
  -- The previous holder of the lease may have fetched everything, or stopped within a batch.
  local goal = round.cut[p + 1]
  local is_within_batch = not goal and published < position
  if position < (goal or bounds.log_end) or is_within_batch then
    local reader = sync.reader(round, p, last >= math.max(start, 0) and last or position, goal)
    position = failures.with_reader(reader, apply_all, round, p, last, hash)
  end
  return position and change(round, "advance", p, bounds.start, position, round.began_ms)
end

local function differs_from_samples(round, count)
  local tbl = round.tbl
  if tbl.is_sampled then return false end
  local differs = fingerprints.differ_from_file(tbl, count, round.build)
  tbl.is_sampled = true
  return differs
end

-- A build without a saved id is new, or from a release or a librdkafka that had none. If the id
-- cannot be saved, the next process to open the table compares samples again.
local function can_adopt(round, count)
  local tbl = round.tbl
  local id = same_log.ask_for_id(tbl)
  if differs_from_samples(round, count) then return false end
  if id then tbl.log.save_topic_id(tbl, round.build, id) end
  tbl.build_id = { build = round.build, topic_id = id }
  return true
end

local function is_of_other_topic(round, count)
  local tbl = round.tbl
  local _, _, extra_start = tbl.map:position(count, true)
  local has_lost_partition = (extra_start or -1) >= 0
  if has_lost_partition or tbl.was_deleted == round.build then return true end

  if not tbl.build_id or tbl.build_id.build ~= round.build then
    local id = tbl.log.saved_topic_id(tbl, round.build)
    if not id then return not can_adopt(round, count) end
    tbl.build_id = { build = round.build, topic_id = id }
  end
  if same_log.is_replaced(tbl, tbl.build_id.topic_id) then return true end
  return not tbl.log_id and differs_from_samples(round, count)
end

function follower.begin(round, count)
  local tbl = round.tbl
  tbl.partitions = count
  if not change(round, "prepare", count, tbl.log.partitioner(tbl.topic)) then return false end
  if is_of_other_topic(round, count) then return change(round, "discard", RECREATED) end
  round.began_ms = tbl.log.now(tbl.store)
  return true
end

function follower.cut(round, count)
  return must(round.tbl.log.cut(round.tbl, count, function(p) return published_in(round, p) end))
end

-- When this handle first saw the current build with tombstones or several versions of a key.
local function kept_since(round)
  local tbl = round.tbl
  local _, _, build, _, extended = tbl.map:count()
  if build ~= round.build or extended == 0 then return nil end
  if not tbl.kept or tbl.kept.build ~= build then
    tbl.kept = { build = build, since = core.monotonic_ms() }
  end
  return tbl.kept.since
end

function follower.progress(round, p)
  local position, _, start, last, hash, read_ms = round.tbl.map:position(p, true)
  if not position then return false end
  local is_empty = last < 0
  round.position, round.last, round.hash = position, last, hash
  round.read_ms = is_empty and round.began_ms or read_ms
  return {
    position = position, checked = position, start = start, is_empty = is_empty,
    read_at = not is_empty and shared.read_at(round.tbl, read_ms) or nil,
    kept_since = kept_since(round),
  }
end

function follower.rebuild(round, _, _, why)
  return change(round, "discard", why == "missed" and TOO_OLD or RECREATED)
end

local function has_last_record(round, p)
  local tbl = round.tbl
  if round.last < 0 then return same_log.has_none_before(tbl, p, round.position) end
  return same_log.matches_file(tbl, p, round.last, round.hash)
end

-- A log that was replaced or rolled back may have as many records, so that nothing is fetched.
function follower.advance(round, p, bounds)
  local tbl = round.tbl
  local is_due = not tbl.verified[p] or same_log.is_due(tbl)
  local has_read = round.last >= 0 or round.position > bounds.start
  if is_due and has_read then
    -- All workers of a host verify at the same moments.
    if tbl.follow and not take_lease(round) then return false end
    if not has_last_record(round, p) then return change(round, "discard", RECREATED) end
    tbl.verified_ms = core.monotonic_ms()
  end
  tbl.verified[p] = true
  return change(round, "advance", p, bounds.start, 0, round.read_ms)
end

function follower.finish(round, p, bounds)
  local position, _, _, _, _, _, _, published = round.tbl.map:position(p, true)
  if not position then return false end
  round.needed[p] = round.cut[p + 1] or math.min(position, bounds.log_end)
  -- Another process is fetching, or was killed doing so.
  local must_fetch = published < round.needed[p] and not round.has_fetched[p]
  if must_fetch and not follower.read(round, p, bounds) then return false end
  return change(round, "advance", p, bounds.start, 0, round.began_ms)
end

function follower.publish(round, count)
  repeat
    if not change(round, "publish", round.cut) then return false end
  until not (round.ends_rewrite and round.is_rewriting)
  -- An incomplete fetch of one partition hides the later ones of all others.
  for p = 0, count - 1 do
    if published_in(round, p) < round.needed[p] then return false end
  end
  if round.is_rewriting then background.defer(round.tbl) end
  return true
end

function follower.conclude(round, done, code)
  local tbl = round.tbl
  release_lease(round)
  if code == "unknown_topic" then tbl.was_deleted = select(3, tbl.map:count()) or false end
  return done
end

---@param tbl table
---@param finish boolean whether to complete a rewrite too
---@return true?, string?, string?
function shared.update(tbl, finish)
  round_count = round_count + 1
  local round = {
    tbl = tbl, id = round_count, build = 0, steps = 0, needed = {}, has_fetched = {},
    ends_rewrite = finish,
  }
  local ok, done, message, code = pcall(run_round, round, follower)
  if ok then return done, message, code end
  release_lease(round) -- The host has cancelled this coroutine.
  error(done, 0)
end

return shared
