-- Calls a shared table's on_change for each change that this handle has not reported yet.
local Cursor = require "sediment.table.shared.changes.cursor"
local isolation = require "sediment.table.update.isolation"
local scheduling = require "sediment.table.update.background"
local turn = require "sediment.table.update.lock"

local on_change = {}

-- One round may be left over from an earlier call. Their number is limited, because writers and
-- the callback itself can add changes for ever.
local ROUNDS, REPAIRS = 2, 10
local STEPS_WITHOUT_YIELD = 1024

local function call(state, feed, key, text, offset, p)
  local value = text
  if text and state.decode then value = state.decode(text, key, p, offset) end
  if value ~= nil or not (text and feed.is_opening) then feed.callback(key, value) end
end

-- A change stays pending while the callback runs, since the host may drop the coroutine there.
local function call_pending(job, feed)
  local change = feed.pending --[[@as table]]
  local ok, raised = pcall(call, job.state, feed, change[1], change[2], change[3], change[4])
  if not job.is_over then feed.pending, feed.count = false, feed.count + 1 end
  if not ok then error(raised, 0) end
end

local function must_stop(job, steps)
  local state = job.state
  if job.is_over or state.closed or state.life.closed then return true end
  return steps % STEPS_WITHOUT_YIELD == 0 and not state.scheduler:allows "wait"
    and scheduling.defer(state)
end

local function report_all(job, feed)
  local state, steps, repairs = job.state, 1, 0
  while feed.rounds > 0 and not must_stop(job, steps) do
    if isolation.is_due(job) then return isolation.MORE end
    local status, key, text, offset, p = true, nil, nil, nil, nil
    if not feed.pending then status, key, text, offset, p = feed.cursor:next() end
    if job.is_over then return end
    if key or status == "resync" then feed.pending = { key, text, offset, p } end
    feed.has_missed = feed.has_missed or status == "resync"
    if feed.pending and isolation.is_needed(job) then
      return isolation.run(job, report_all, feed)
    end
    if feed.pending then call_pending(job, feed) end
    if status == nil then feed.rounds, feed.is_opening = feed.rounds - 1, false end
    if status == false then
      repairs = repairs + 1
      if repairs > REPAIRS or not state.catch_up(state) then return end
    end
    if state.pace and not state.closed then turn.pace(job, text and #text or 0) end
    steps = steps + 1
  end
end

--- Returns the number of calls. If another coroutine is making them, it is left to make these too.
---@param state table
---@return integer
function on_change.report(state)
  local feed = state.feed
  if turn.holder(state) then
    if not turn.is_inside(state) then feed.rounds = ROUNDS end
    return 0
  end
  local before = feed.count
  feed.rounds = ROUNDS
  turn.take(state, report_all, feed)
  return feed.count - before
end

---@param state table
---@param callback fun(key: string?, new: any)
---@return table feed
function on_change.new(state, callback)
  return {
    callback = callback, cursor = Cursor.new(state, "", false),
    pending = false, count = 0, rounds = 0, is_opening = true, has_missed = false,
  }
end

return on_change
