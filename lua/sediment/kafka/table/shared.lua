-- Updates a shared table from a cluster. Every process asks for the log ends, but only the holder
-- of a lease fetches records. The lease only saves traffic: a record that arrives twice is skipped.
--
-- Functions return true, false if the table is being rebuilt, or nil, message, code.
local core = require "sediment.core"
local steps = require "sediment.table.shared.steps"

local shared = {}

local TRIES, RECORDS_PER_STEP, RENEW_MS, CLOCK_SKEW_MS = 100, 512, 1000, 2000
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
  if status == steps.LOCKED and state.scheduler.may_block() then core.sleep_ms(2) end
  return steps.pause(state, status, job.steps)
end

-- Repeats a method of the map until it has taken effect.
local function change(job, method, ...)
  local map, scheduler = job.state.map, job.state.scheduler
  while true do
    local status, build, why = map[method](map, scheduler.may_block(), job.build, ...)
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

local function apply_all(job, p, reader, last, hash)
  local count, renewed = 0, core.monotonic_ms()
  while true do
    local offset, key, value, timestamp = reader:next()
    if not offset and key then return nil, key, value end
    if not offset then return reader:position() end
    if offset == last and job.state.map:hash(key, value, timestamp) ~= hash then
      return change(job, "discard", RECREATED)
    end
    local done, message, code = change(job, "apply", p, offset, key, value, timestamp)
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

-- Returns the position reached. Whoever had the lease before may have fetched everything.
-- It reads the last applied record again, since a recreated topic would otherwise be mixed into a
-- file that outlives this process.
local function fetch(job, p, log_end)
  local state = job.state
  local position, message, code = change(job, "lease", job.id, true)
  local _, start, last, hash
  if position then position, _, start, last, hash = state.map:position(p, true) end
  if position and position < log_end then
    local from = last >= math.max(start, 0) and last or position
    local reader
    reader, message, code = state.log.reader(state.topic, p, from, false)
    position = nil
    if reader then
      position, message, code = apply_all(job, p, reader, last, hash)
      reader:close()
    end
  end
  if not state.closed then state.map:lease(true, job.build, job.id, false) end
  if code == "offset_out_of_range" then return false end
  return position, message, code
end

local function read_to_end(job, p)
  local state = job.state
  local position, _, known_start, last, hash, read_ms = state.map:position(p, true)
  if not position then return false end
  local now = state.log.now(state.store)
  if last < 0 then read_ms = now end
  local read_at = last >= 0 and not job.fetched and shared.read_at(state, read_ms) or nil
  local start, log_end, floor = state.log.bounds(state.topic, p, read_at)
  if not start then return nil, log_end, floor end
  ---@type boolean?, string?, string?
  local done, message, code = position <= log_end and known_start <= start, nil, nil
  if done and last >= 0 and not state.verified[p] then
    done, message, code = steps.matches_log(state, p, last, hash)
  end
  if done == nil then return nil, message, code end
  if not done then return change(job, "discard", RECREATED) end
  state.verified[p], job.fetched = true, position < log_end
  if job.fetched then
    if floor >= 0 then return change(job, "discard", TOO_OLD) end
    position, message, code = change(job, "advance", p, start, 0, read_ms)
    if position then position, message, code = fetch(job, p, log_end) end
    if not position then return position, message, code end
  end
  return change(job, "advance", p, start, position, now)
end

local function update(job, count, finish)
  local state = job.state
  local done, message, code = change(job, "prepare", count)
  if not done then return done, message, code end
  local _, _, extra_start = state.map:position(count, true)
  if (extra_start or -1) >= 0 or state.was_deleted == job.build then
    return change(job, "discard", RECREATED)
  end
  for p = 0, count - 1 do
    job.fetched = false
    done, message, code = read_to_end(job, p)
    -- Compaction may have replaced an unread record by one past the end of that first read.
    if done and job.fetched then done, message, code = read_to_end(job, p) end
    if not done then return done, message, code end
  end
  repeat
    done, message, code = change(job, "publish")
  until not (done and finish and job.rewriting)
  if done and job.rewriting then state.scheduler.defer(state) end
  return done, message, code
end

---@param state table
---@param finish boolean whether to complete a rewrite too
---@return true?, string?, string?
function shared.update(state, finish)
  jobs = jobs + 1
  local job = { state = state, id = jobs, build = 0, steps = 0 }
  local count, message, code = state.topic:partitions()
  for _ = 1, TRIES do
    local done
    if count then done, message, code = update(job, count, finish) end
    if code == "unknown_topic" then state.was_deleted = select(3, state.map:count()) or false end
    if done ~= false then return done, message, code end
  end
  return nil, "the topic keeps being compacted or deleted before it can be read; try again", "busy"
end

return shared
