-- Calls a shared table's on_change for each change that this handle has not reported yet.
local Cursor = require "sediment.table.shared.changes.cursor"
local backend = require "sediment.table.backend"
local isolation = require "sediment.table.update.callback_isolation"
local background = require "sediment.table.update.background"
local lock = require "sediment.table.update.lock"

local on_change = {}

-- One round may be left over from an earlier call. Their number is limited, because writers and
-- the callback itself can add changes for ever.
local ROUNDS, REPAIRS = 2, 10
local STEPS_WITHOUT_YIELD = 1024

local function call(tbl, feed, key, text, offset, p)
  local value = text
  if text and tbl.decode then value = tbl.decode(text, key, p, offset) end
  local is_dropped = text and value == nil -- by `decode`
  if is_dropped and feed.is_opening then return end
  feed.callback(key, value)
end

-- A change stays pending while the callback runs, since the host may drop the coroutine there.
local function call_pending(update, feed)
  local change = feed.pending --[[@as table]]
  local ok, raised = pcall(call, update.tbl, feed, change[1], change[2], change[3], change[4])
  if not update.is_over then feed.pending, feed.count = false, feed.count + 1 end
  if not ok then error(raised, 0) end
end

local function must_stop(update, steps)
  local tbl = update.tbl
  if update.is_over or backend.is_closed(tbl) then return true end
  if steps % STEPS_WITHOUT_YIELD ~= 0 or tbl.scheduler:allows "wait" then return false end
  return background.defer(tbl)
end

-- Does a step of the cursor, unless a change is pending. Returns its status and the bytes read.
local function find_change(update, feed)
  if feed.pending then return true, 0 end
  local status, key, text, offset, p = feed.cursor:next()
  if update.is_over then lock.check(update) end
  if key or status == "resync" then feed.pending = { key, text, offset, p } end
  if status == "resync" then feed.has_missed = true end
  return status, text and #text or 0
end

local function report_all(update, feed)
  local tbl, steps, repairs = update.tbl, 1, 0
  while feed.rounds > 0 and not must_stop(update, steps) do
    if isolation.is_due(update) then return isolation.MORE end
    local status, bytes = find_change(update, feed)
    if feed.pending then
      if isolation.is_needed(update) then return isolation.run(update, report_all, feed) end
      call_pending(update, feed)
    end
    if status == nil then feed.rounds, feed.is_opening = feed.rounds - 1, false end
    if status == false then
      repairs = repairs + 1
      if repairs > REPAIRS or not tbl.catch_up(tbl) then return end
    end
    if tbl.pace and not tbl.closed then lock.pace(update, bytes) end
    steps = steps + 1
  end
end

--- Returns the number of calls. If another coroutine is making them, it is left to make these too.
---@param tbl table
---@return integer
function on_change.report(tbl)
  local feed = tbl.feed
  if lock.holder(tbl) then
    if not lock.is_inside(tbl) then feed.rounds = ROUNDS end
    return 0
  end
  local before = feed.count
  feed.rounds = ROUNDS
  lock.take(tbl, report_all, feed)
  return feed.count - before
end

---@param tbl table
---@param callback fun(key: string?, new: any)
---@return table feed
function on_change.new(tbl, callback)
  return {
    callback = callback, cursor = Cursor.new(tbl, "", false),
    pending = false, count = 0, rounds = 0, is_opening = true, has_missed = false,
  }
end

return on_change
