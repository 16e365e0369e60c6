-- Corrects the times that a queue has saved while the clock was ahead. The timestamp of a task's
-- record says when its lease or pause was granted, and thus for how long.
local Edit = require "sediment.queue.state.edit"
local core = require "sediment.core"
local layout = require "sediment.queue.state.layout"

local clock = {}

local MOST_KEYS = 1000 -- in one transaction
local CORRECTED = "the clock has stepped back, so %d leases, retries and delays are due earlier"

-- The true time of the grant is unknown. A delay must not end early, so it starts again now. A
-- lease or a back-off must not end late, so it counts from the last time that is known to be right.
local function corrected_key(edit, key, text, granted_ms, before)
  local now, due = edit.now, assert(layout.due_of(key:sub(1, 1), key))
  if key:sub(1, 1) == layout.DELAYED then
    local record = layout.decode_task(text, edit.state.topic_name)[1]
    -- Only a record's own delay began at its append.
    local is_own = due == layout.delay_of(record) and not layout.first_times(key)
    local start = is_own and record.timestamp or math.min(granted_ms, due)
    return layout.restarted(key, start, due, now)
  end
  if layout.is_explicit(key) then return layout.restarted(key, granted_ms, due, now) end
  local since = layout.task_head(text)
  local known = math.max(before, since <= now and since or 0)
  local start = known > 0 and math.min(known, now) or now
  return layout.with_due(key, start + due - granted_ms)
end

-- Returns the key `after` which to continue, if any, and how many tasks it has `moved`.
local function correct_some(edit, after, before)
  local prefix, count, moved = after:sub(1, 1), 0, 0
  edit:read_counts()
  for key in edit:keys(prefix, after) do
    local text, _, granted_ms = edit.table:entry(key)
    -- Another worker may have written it since this transaction began.
    local is_ahead = text and granted_ms > core.now(edit.state.store) + layout.CLOCK_MS
    if is_ahead and edit.tx:get(edit.table, key) == text then
      local new = corrected_key(edit, key, text, granted_ms, before)
      if new ~= key and not edit:admits(#text) then return { after = after, moved = moved } end
      if new ~= key then
        edit:move(key, new, text)
        moved = moved + 1
      end
    end
    after, count = key, count + 1
    if count == MOST_KEYS then return { after = after, moved = moved } end
  end
  return { moved = moved }
end

local function correct_all(state, prefix, before)
  local after, moved = prefix, 0
  while after do
    local result = Edit.run(state, correct_some, after, before)
    after, moved = result.after, moved + result.moved
    if after and state.scheduler:can_yield() then state.scheduler:sleep(1) end
  end
  return moved
end

--- Declares that no task was written after this time.
---@param edit sediment.queue.edit
function clock.begin(edit)
  edit:set_count("latest_ms", math.max(1, edit.now))
  edit:set_count("before_gap_ms", 0)
  edit:set_count("gap_until_ms", 0)
end

--- Whether a task may have been written after `now`. Release 0.4.0 does not save when.
---@param counts table<string, integer>
---@param now integer
---@return boolean
function clock.is_doubtful(counts, now)
  return counts.latest_ms == 0 or counts.latest_ms > now + layout.CLOCK_MS
end

--- Returns whether it has moved any task.
---@param state sediment.queue.state
---@return boolean
function clock.correct(state)
  local counts = Edit.run(state, Edit.read_counts)
  if not clock.is_doubtful(counts, core.now(state.store)) then return false end
  local moved = correct_all(state, layout.TASKS, counts.before_gap_ms)
    + correct_all(state, layout.DELAYED, counts.before_gap_ms)
  Edit.run(state, clock.begin)
  if moved > 0 then state:warn(CORRECTED:format(moved)) end
  return moved > 0
end

return clock
