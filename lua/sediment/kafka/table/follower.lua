-- Updates a shared table from a cluster. Every process asks for the log ends, but only the holder
-- of a lease fetches records, up to its cut. The lease only saves traffic: a record that arrives
-- twice is skipped.
--
-- Functions return true, false if the table is being rebuilt, or nil, message, code.
local core = require "sediment.core"
local run_round = require "sediment.table.update.round"
local same_log = require "sediment.table.update.same_log"
local samples = require "sediment.kafka.table.samples"
local background = require "sediment.table.update.background"
local steps = require "sediment.table.shared.steps"
local sync = require "sediment.table.update.sync"

local shared = {}

local RECORDS_PER_STEP, RENEW_MS, CLOCK_SKEW_MS, VERIFY_MS = 512, 1000, 2000, 1000
local RECREATED = "the topic was deleted and recreated"
local TOO_OLD = "compaction may have removed unread tombstones (delete.retention.ms)"
local round_count = 0

--- Converts the time at which a partition was read to the monotonic clock.
---@param tbl table
---@param read_ms integer
---@return number
function shared.read_at(tbl, read_ms)
  local age = tbl.log.now(tbl.store) - read_ms
  return age < -CLOCK_SKEW_MS and -math.huge or core.monotonic_ms() - age
end

local function pause(round, status)
  local tbl = round.tbl
  round.steps = round.steps + 1
  if status == steps.LOCKED and steps.may_block(tbl) then core.sleep_ms(2) end
  return steps.pause(tbl, status, round.steps)
end

-- Repeats a method of the map until it has taken effect.
local function change(round, method, ...)
  local map = round.tbl.map
  while true do
    local status, build, why = map[method](map, steps.may_block(round.tbl), round.build, ...)
    if not status then return nil, build, why end
    if build ~= round.build then
      round.build = build
      return false
    end
    round.rewriting = status == steps.REWRITING
    if status == steps.DONE then return true end
    local resumed, message, code = pause(round, status)
    if not resumed or round.rewriting then return resumed, message, code end
  end
end

-- One batch can take longer on a slow link than the lease lasts. The other processes would then
-- fetch it too, and slow each other down until all of them time out.
local function take_lease(round)
  local tbl = round.tbl
  round.has_lease = true
  local done, message, code = change(round, "lease", round.id, true)
  tbl.keep_lease = done and function()
    if round.has_lease and not tbl.closed then tbl.map:lease(false, round.build, round.id, true) end
  end or false
  return done, message, code
end

local function apply_all(round, p, reader, last, hash)
  local count, renewed = 0, core.monotonic_ms()
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset and key then return nil, key, value end
    if not offset then return reader:position() end
    if offset == last and round.tbl.map:hash(key, value, timestamp) ~= hash then
      return change(round, "discard", RECREATED)
    end
    local deadline = headers and core.deadline(headers)
    local done, message, code = change(round, "apply", p, offset, key, value, timestamp, deadline)
    count = count + 1 + #(value or "") / 256
    if done and count >= RECORDS_PER_STEP then
      count, done, message, code = 0, pause(round, steps.MORE)
    end
    if done and core.monotonic_ms() - renewed > RENEW_MS then
      renewed, done, message, code = core.monotonic_ms(), change(round, "lease", round.id, true)
    end
    if not done then return done, message, code end
  end
end

-- Whoever had the lease before may have fetched everything, or stopped within a batch.
-- It reads the last applied record again, since a recreated topic would otherwise be mixed into a
-- file that outlives this process.
local function fetch(round, p, bounds)
  local tbl = round.tbl
  local position, message, code = take_lease(round)
  local goal = round.cut[p + 1]
  round.has_fetched[p] = true
  local _, start, last, hash, published
  if position then position, _, start, last, hash, _, _, published = tbl.map:position(p, true) end
  if position and (position < (goal or bounds.log_end) or not goal and published < position) then
    local from = last >= math.max(start, 0) and last or position
    local reader
    reader, message, code = sync.reader(round, p, from, goal)
    position = nil
    if reader then
      round.reader = reader
      position, message, code = apply_all(round, p, reader, last, hash)
      round.reader = nil
      reader:close()
    end
  end
  if not position then return position, message, code end
  return change(round, "advance", p, bounds.start, position, round.began_ms)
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

local function published_in(round, p) return select(8, round.tbl.map:position(p, true)) or -1 end

local follower = {}

function follower.place(round, p)
  local position, _, start, last, hash, read_ms = round.tbl.map:position(p, true)
  if not position then return false end
  round.position = position
  round.last, round.hash, round.read_ms = last, hash, last >= 0 and read_ms or round.began_ms
  return {
    position = position, checked = position, start = start, is_empty = last < 0,
    read_at = last >= 0 and shared.read_at(round.tbl, read_ms) or nil, kept_since = kept_since(round),
  }
end

function follower.rebuild(round, _, _, why)
  return change(round, "discard", why == "missed" and TOO_OLD or RECREATED)
end

-- A recreated topic may have as many records as the old one, so that nothing is fetched.
function follower.advance(round, p, bounds)
  local tbl = round.tbl
  local is_due = not tbl.verified[p] or core.monotonic_ms() - tbl.verified_ms >= VERIFY_MS
  if is_due and (round.last >= 0 or round.position > bounds.start) then
    local matches, message, code
    if tbl.follow then -- All workers of a host verify at the same moments.
      matches, message, code = take_lease(round)
      if not matches then return matches, message, code end
    end
    if round.last >= 0 then
      matches, message, code = same_log.matches_file(tbl, p, round.last, round.hash)
    else
      matches, message, code = same_log.has_none_before(tbl, p, round.position)
    end
    if matches == nil then return nil, message, code end
    if not matches then return change(round, "discard", RECREATED) end
    tbl.verified_ms = core.monotonic_ms()
  end
  tbl.verified[p] = true
  return change(round, "advance", p, bounds.start, 0, round.read_ms)
end

follower.read = fetch

function follower.finish(round, p, bounds)
  local position, _, _, _, _, _, _, published = round.tbl.map:position(p, true)
  if not position then return false end
  round.needed[p] = round.cut[p + 1] or math.min(position, bounds.log_end)
  -- Another process is fetching, or was killed doing so.
  if published < round.needed[p] and not round.has_fetched[p] then
    local done, message, code = fetch(round, p, bounds)
    if not done then return done, message, code end
  end
  return change(round, "advance", p, bounds.start, 0, round.began_ms)
end

-- An incomplete fetch of one partition hides the later ones of all others.
local function is_published(round, count)
  for p = 0, count - 1 do
    if published_in(round, p) < round.needed[p] then return false end
  end
  return true
end

function follower.begin(round, count)
  local tbl = round.tbl
  tbl.partitions = count
  local done, message, code = change(round, "prepare", count, tbl.log.partitioner(tbl.topic))
  if not done then return done, message, code end
  local _, _, extra_start = tbl.map:position(count, true)
  if (extra_start or -1) >= 0 or tbl.was_deleted == round.build then
    return change(round, "discard", RECREATED)
  end
  if not tbl.is_sampled then
    local differs
    differs, message, code = samples.differ_from_file(tbl, count, round.build)
    if differs == nil then return nil, message, code end
    tbl.is_sampled = true
    if differs then return change(round, "discard", RECREATED) end
  end
  round.began_ms = tbl.log.now(tbl.store)
  return true
end

function follower.cut(round, count)
  return round.tbl.log.cut(round.tbl, count, function(p) return published_in(round, p) end)
end

function follower.publish(round, count)
  local done, message, code
  repeat
    done, message, code = change(round, "publish", round.cut)
  until not (done and round.ends_rewrite and round.rewriting)
  if done and not is_published(round, count) then return false end
  if done and round.rewriting then background.defer(round.tbl) end
  return done, message, code
end

local function release_lease(round)
  local tbl = round.tbl
  if round.has_lease and not tbl.closed then
    tbl.map:lease(true, round.build, round.id, false)
  end
  round.has_fetched, round.has_lease = {}, false
end

function follower.conclude(round, done, message, code)
  local tbl = round.tbl
  release_lease(round)
  if code == "unknown_topic" then tbl.was_deleted = select(3, tbl.map:count()) or false end
  return done, message, code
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
  if round.reader then round.reader:close() end
  error(done, 0)
end

return shared
