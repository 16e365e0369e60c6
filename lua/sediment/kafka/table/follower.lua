-- Updates a shared table from a cluster. Every process asks for the log ends, but only the holder
-- of a lease fetches records, up to its cut. The lease only saves traffic: a record that arrives
-- twice is skipped.
--
-- Functions return true, false if the table is being rebuilt, or nil, message, code.
local core = require "sediment.core"
local run_round = require "sediment.table.update.round"
local same_log = require "sediment.table.update.same_log"
local samples = require "sediment.kafka.table.samples"
local scheduling = require "sediment.table.update.background"
local steps = require "sediment.table.shared.steps"
local sync = require "sediment.table.update.sync"

local shared = {}

local RECORDS_PER_STEP, RENEW_MS, CLOCK_SKEW_MS, VERIFY_MS = 512, 1000, 2000, 1000
local RECREATED = "the topic was deleted and recreated"
local TOO_OLD = "compaction may have removed unread tombstones (delete.retention.ms)"
local jobs = 0

--- Converts the time at which a partition was read to the monotonic clock.
---@param state table
---@param read_ms integer
---@return number
function shared.read_at(state, read_ms)
  local age = state.log.now(state.store) - read_ms
  return age < -CLOCK_SKEW_MS and -math.huge or core.monotonic_ms() - age
end

local function pause(job, status)
  local state = job.state
  job.steps = job.steps + 1
  if status == steps.LOCKED and steps.may_block(state) then core.sleep_ms(2) end
  return steps.pause(state, status, job.steps)
end

-- Repeats a method of the map until it has taken effect.
local function change(job, method, ...)
  local map = job.state.map
  while true do
    local status, build, why = map[method](map, steps.may_block(job.state), job.build, ...)
    if not status then return nil, build, why end
    if build ~= job.build then
      job.build = build
      return false
    end
    job.rewriting = status == steps.REWRITING
    if status == steps.DONE then return true end
    local resumed, message, code = pause(job, status)
    if not resumed or job.rewriting then return resumed, message, code end
  end
end

-- One batch can take longer on a slow link than the lease lasts. The other processes would then
-- fetch it too, and slow each other down until all of them time out.
local function take_lease(job)
  local state = job.state
  job.has_lease = true
  local done, message, code = change(job, "lease", job.id, true)
  state.keep_lease = done and function()
    if job.has_lease and not state.closed then state.map:lease(false, job.build, job.id, true) end
  end or false
  return done, message, code
end

local function apply_all(job, p, reader, last, hash)
  local count, renewed = 0, core.monotonic_ms()
  while true do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset and key then return nil, key, value end
    if not offset then return reader:position() end
    if offset == last and job.state.map:hash(key, value, timestamp) ~= hash then
      return change(job, "discard", RECREATED)
    end
    local deadline = headers and core.deadline(headers)
    local done, message, code = change(job, "apply", p, offset, key, value, timestamp, deadline)
    count = count + 1 + #(value or "") / 256
    if done and count >= RECORDS_PER_STEP then
      count, done, message, code = 0, pause(job, steps.MORE)
    end
    if done and core.monotonic_ms() - renewed > RENEW_MS then
      renewed, done, message, code = core.monotonic_ms(), change(job, "lease", job.id, true)
    end
    if not done then return done, message, code end
  end
end

-- Whoever had the lease before may have fetched everything, or stopped within a batch.
-- It reads the last applied record again, since a recreated topic would otherwise be mixed into a
-- file that outlives this process.
local function fetch(job, p, bounds)
  local state = job.state
  local position, message, code = take_lease(job)
  local goal = job.cut[p + 1]
  job.has_fetched[p] = true
  local _, start, last, hash, published
  if position then position, _, start, last, hash, _, _, published = state.map:position(p, true) end
  if position and (position < (goal or bounds.log_end) or not goal and published < position) then
    local from = last >= math.max(start, 0) and last or position
    local reader
    reader, message, code = sync.reader(job, p, from, goal)
    position = nil
    if reader then
      job.reader = reader
      position, message, code = apply_all(job, p, reader, last, hash)
      job.reader = nil
      reader:close()
    end
  end
  if not position then return position, message, code end
  return change(job, "advance", p, bounds.start, position, job.began_ms)
end

-- When this handle first saw the current build with tombstones or several versions of a key.
local function kept_since(job)
  local state = job.state
  local _, _, build, _, extended = state.map:count()
  if build ~= job.build or extended == 0 then return nil end
  if not state.kept or state.kept.build ~= build then
    state.kept = { build = build, since = core.monotonic_ms() }
  end
  return state.kept.since
end

local function published_in(job, p) return select(8, job.state.map:position(p, true)) or -1 end

local follower = {}

function follower.place(job, p)
  local position, _, start, last, hash, read_ms = job.state.map:position(p, true)
  if not position then return false end
  job.position = position
  job.last, job.hash, job.read_ms = last, hash, last >= 0 and read_ms or job.began_ms
  return {
    position = position, checked = position, start = start, is_empty = last < 0,
    read_at = last >= 0 and shared.read_at(job.state, read_ms) or nil, kept_since = kept_since(job),
  }
end

function follower.rebuild(job, _, _, why)
  return change(job, "discard", why == "missed" and TOO_OLD or RECREATED)
end

-- A recreated topic may have as many records as the old one, so that nothing is fetched.
function follower.advance(job, p, bounds)
  local state = job.state
  local is_due = not state.verified[p] or core.monotonic_ms() - state.verified_ms >= VERIFY_MS
  if is_due and (job.last >= 0 or job.position > bounds.start) then
    local matches, message, code
    if state.follow then -- All workers of a host verify at the same moments.
      matches, message, code = take_lease(job)
      if not matches then return matches, message, code end
    end
    if job.last >= 0 then
      matches, message, code = same_log.matches_file(state, p, job.last, job.hash)
    else
      matches, message, code = same_log.has_none_before(state, p, job.position)
    end
    if matches == nil then return nil, message, code end
    if not matches then return change(job, "discard", RECREATED) end
    state.verified_ms = core.monotonic_ms()
  end
  state.verified[p] = true
  return change(job, "advance", p, bounds.start, 0, job.read_ms)
end

follower.read = fetch

function follower.finish(job, p, bounds)
  local position, _, _, _, _, _, _, published = job.state.map:position(p, true)
  if not position then return false end
  job.needed[p] = job.cut[p + 1] or math.min(position, bounds.log_end)
  -- Another process is fetching, or was killed doing so.
  if published < job.needed[p] and not job.has_fetched[p] then
    local done, message, code = fetch(job, p, bounds)
    if not done then return done, message, code end
  end
  return change(job, "advance", p, bounds.start, 0, job.began_ms)
end

-- An incomplete fetch of one partition hides the later ones of all others.
local function is_published(job, count)
  for p = 0, count - 1 do
    if published_in(job, p) < job.needed[p] then return false end
  end
  return true
end

function follower.begin(job, count)
  local state = job.state
  state.partitions = count
  local done, message, code = change(job, "prepare", count, state.log.partitioner(state.topic))
  if not done then return done, message, code end
  local _, _, extra_start = state.map:position(count, true)
  if (extra_start or -1) >= 0 or state.was_deleted == job.build then
    return change(job, "discard", RECREATED)
  end
  if not state.is_sampled then
    local differs
    differs, message, code = samples.differ_from_file(state, count, job.build)
    if differs == nil then return nil, message, code end
    state.is_sampled = true
    if differs then return change(job, "discard", RECREATED) end
  end
  job.began_ms = state.log.now(state.store)
  return true
end

function follower.cut(job, count)
  return job.state.log.cut(job.state, count, function(p) return published_in(job, p) end)
end

function follower.publish(job, count)
  local done, message, code
  repeat
    done, message, code = change(job, "publish", job.cut)
  until not (done and job.ends_rewrite and job.rewriting)
  if done and not is_published(job, count) then return false end
  if done and job.rewriting then scheduling.defer(job.state) end
  return done, message, code
end

local function release_lease(job)
  local state = job.state
  if job.has_lease and not state.closed then
    state.map:lease(true, job.build, job.id, false)
  end
  job.has_fetched, job.has_lease = {}, false
end

function follower.conclude(job, done, message, code)
  local state = job.state
  release_lease(job)
  if code == "unknown_topic" then state.was_deleted = select(3, state.map:count()) or false end
  return done, message, code
end

---@param state table
---@param finish boolean whether to complete a rewrite too
---@return true?, string?, string?
function shared.update(state, finish)
  jobs = jobs + 1
  local job = {
    state = state, id = jobs, build = 0, steps = 0, needed = {}, has_fetched = {},
    ends_rewrite = finish,
  }
  local ok, done, message, code = pcall(run_round, job, follower)
  if ok then return done, message, code end
  release_lease(job) -- The host has cancelled this coroutine.
  if job.reader then job.reader:close() end
  error(done, 0)
end

return shared
