-- Updates the overlay of a shared table whose file this process cannot write. The rules are those
-- of table/memory.lua. Functions return true, false if the overlay is unusable, or a failure.
local core = require "sediment.core"
local Overlay = require "sediment.table.shared.overlay"
local record_size = require "sediment.record_size"
local steps = require "sediment.table.shared.steps"

local TRIES, STEP_BYTES, RECORD_BYTES = 100, 256 * 1024, 256

local function read(job, p, own)
  local state = job.state
  local reader, message, code = state.log.reader(state.topic, p, own.position, false)
  if not reader then return nil, message, code end
  while not code do
    local offset, key, value, timestamp, headers = reader:next()
    if not offset then
      message, code = key, value
      if not key then own.position = math.max(own.position, reader:position() or 0) end
      break
    end
    if offset >= own.position then -- Another coroutine may have overtaken this one.
      if key then job.overlay:set(key, { value or false, offset, timestamp, p }) end
      own.position, own.empty, state.unreported = offset + 1, false, state.unreported + 1
    end
    job.work = job.work + RECORD_BYTES + record_size(key, value, headers)
    if job.work >= STEP_BYTES then
      job.work, job.steps = 0, job.steps + 1
      message, code = select(2, steps.pause(state, steps.MORE, job.steps))
    end
  end
  reader:close()
  return not code or nil, message, code
end

local function follow_base(job, p, own)
  local state = job.state
  local position, checked, start, last, hash, read_ms = state.map:position(p)
  if not position or start < 0 then return position ~= false end
  if not own.base_position then
    local matches, message, code = steps.matches_log(state, p, last, hash)
    if not matches then return matches, message, code end
  elseif position > own.position then
    state.unreported = state.unreported + position - own.position
  end
  if position >= own.position and state.log.read_at then
    own.read_at = math.max(own.read_at or -math.huge, state.log.read_at(state, read_ms))
  end
  job.overlay.stale = job.overlay.stale or position ~= own.base_position
  own.base_position, own.empty = position, own.empty and last < 0
  own.position, own.checked = math.max(own.position, position), math.max(own.checked, checked)
  own.start = math.max(own.start, start)
  return true
end

local function update_partition(job, p, own)
  local state, began = job.state, core.monotonic_ms()
  for readings = 0, TRIES do
    local known_start, position, checked = own.start, own.position, own.checked
    local start, log_end, floor, cleaned_end =
      state.log.bounds(state.topic, p, readings == 0 and own.read_at or nil)
    if not start then return nil, log_end, floor end
    local unchanged = not cleaned_end and position == log_end
    local missed = floor >= math.max(checked, start) and not own.empty and not unchanged
    if missed or position > log_end or known_start > start then return false end
    job.overlay.stale = job.overlay.stale or start > own.start
    own.start, own.position = math.max(own.start, start), math.max(own.position, start)
    own.checked = math.max(own.checked, position, cleaned_end and floor + 1 or 0)
    local is_read = cleaned_end and readings > 0 and position >= cleaned_end
    if position == log_end or is_read or (not cleaned_end and readings > 1) then
      own.read_at = began
      return true
    end
    local done, message, code = read(job, p, own)
    if not done and code ~= "offset_out_of_range" then return nil, message, code end
  end
  return false
end

local function update(state, overlay, count)
  local job = { state = state, overlay = overlay, work = 0, steps = 0 }
  if overlay.partitions[count] then return false end
  for p = 0, count - 1 do
    local own = overlay.partitions[p] or { position = 0, checked = 0, start = -1, empty = true }
    overlay.partitions[p] = own
    local done, message, code = true, nil, nil ---@type boolean?, string?, string?
    if overlay.base then done, message, code = follow_base(job, p, own) end
    if done then done, message, code = update_partition(job, p, own) end
    if not done then return done, message, code end
  end
  if overlay.stale then overlay:prune() end
  overlay.stale = false
  return true
end

---@param state table
---@return true?, string?, string?
return function(state)
  local count, message, code = state.topic:partitions()
  if code == "unknown_topic" then state.overlay = false end
  if not count then return nil, message, code end
  state.map = state.map or state.log.map_open(state.topic) or false --[[@as any]]
  for _ = 1, TRIES do
    if state.map then state.map:attach() end
    local build = state.map and select(3, state.map:count()) or false
    if build == state.rejected_build then build = false end
    if not state.overlay or state.overlay.build ~= build then
      state.overlay = Overlay.new(build and state.map)
      state.overlay.build, state.unreported = build, state.unreported + (state.source and 1 or 0)
    end
    local overlay = state.overlay
    local done
    done, message, code = update(state, overlay, count)
    if done and overlay == state.overlay then
      state.source = overlay
      return true
    end
    if done == nil then return nil, message, code end
    if not done then state.overlay, state.rejected_build = false, build or state.rejected_build end
  end
  return nil, "the topic keeps being compacted or deleted before it can be read; try again", "busy"
end
