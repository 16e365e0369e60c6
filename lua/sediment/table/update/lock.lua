-- Lets one coroutine at a time change an in-memory table or call a table's on_change, so that
-- records are applied, and callbacks called, in order.
--
-- The work under the lock is an *update*. The lock can be taken from a coroutine that will not
-- resume. If that resumes after all, it must change nothing more, so it calls `check` after
-- anything that can yield.
local backend = require "sediment.table.backend"
local bypass = require "sediment.base.bypass"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local fiber_id = require "sediment.scheduler.fiber_id"
local transient = require "sediment.base.transient"

local lock = {}

---@class sediment.table.update : sediment.table.round
---@field thread thread|false
---@field fiber any
---@field request any the host's, in which the thread runs
---@field pauses integer odd while it lets other requests run
---@field is_over? boolean it has lost the lock
---@field is_following? boolean it runs in the table's background
---@field is_short? boolean it runs to its end without letting other requests run
---@field reader? table is closed if the lock is taken from it

local PAUSE_MAX_MS = 500

lock.TAKEN = "the table is already being updated, by the caller of this callback or in another "
  .. "coroutine"
local SLOW = "timed out; the table is fetching records over a slow link in the background"

-- nginx replaces coroutine.status with one that knows only the current request.
local status = rawget(coroutine, "_status") or coroutine.status

-- Weak, since plain Lua cannot tell a dropped coroutine from one that is merely suspended.
local holders = setmetatable({}, { __mode = "kv" })

local function has_thread(update)
  if update.request then
    return update.tbl.scheduler.host.has_thread(update.request, update.thread)
  end
  return not update.thread or status(update.thread) ~= "dead"
end

--- A host may drop a coroutine without notice. It then never returns from its pause.
---@param update table
---@return boolean
function lock.is_abandoned(update)
  if not has_thread(update) then return true end
  local now = core.monotonic_ms()
  if update.pauses ~= update.seen_pauses then
    update.seen_pauses, update.seen_ms = update.pauses, now
  end
  return update.pauses % 2 == 1 and now - update.seen_ms >= PAUSE_MAX_MS
end

--- Ends the current update, if there is one.
---@param tbl table
function lock.revoke(tbl)
  local update = holders[tbl]
  if update then update.is_over, holders[tbl] = true, nil end
end

---@param tbl table
---@return sediment.table.update?
function lock.holder(tbl)
  local update = holders[tbl]
  if not (update and lock.is_abandoned(update)) then return update end
  lock.revoke(tbl)
  if update.reader then update.reader:close() end
  return nil
end

--- Whether the caller is a callback of the current update. Without a scheduler, any caller may be.
---@param tbl table
---@return boolean
function lock.is_inside(tbl)
  local update = holders[tbl] and lock.holder(tbl)
  if not update then return false end
  return not tbl.pace or update.thread == coroutine.running()
end

--- Whether the current update is executing, so that the caller is certainly one of its callbacks.
---@param tbl table
---@return boolean
function lock.is_running(tbl)
  local update = holders[tbl]
  if not update or update.fiber ~= fiber_id() then return false end
  if not update.thread then return true end
  local now = status(update.thread)
  return now == "running" or now == "normal"
end

---@param tbl table
---@return boolean
function lock.can_wait(tbl) return tbl.scheduler:can_yield() and not lock.is_inside(tbl) end

--- Makes the caller the coroutine of an update.
---@param update table
function lock.claim(update)
  local request = update.tbl.scheduler.host.request
  update.thread, update.fiber = coroutine.running(), fiber_id()
  update.request = request and request()
end

-- `update` lives until here: compiled code would let go of it once it is in the weak table.
local function leave(update, ok, ...)
  if holders[update.tbl] == update then holders[update.tbl] = nil end
  if ok then return ... end
  return failures.results(ok, ...)
end

-- Nobody waits longer than the store's timeout for an update that has more time than that.
local function has_timed_out(tbl, waited_ms)
  local timeout = tbl.fetch_timeout
  if not timeout then return false end
  return timeout:is_in_use() and waited_ms >= timeout.timeout_ms
end

--- Returns the results of `work(update, ...)` or its failure, or `busy` if it cannot wait.
---@param tbl table
---@param work function
---@return ...
function lock.take(tbl, work, ...)
  local since_ms
  while lock.holder(tbl) do
    if not lock.can_wait(tbl) then return nil, lock.TAKEN, "busy" end
    local now = core.monotonic_ms()
    since_ms = since_ms or now
    if has_timed_out(tbl, now - since_ms) then return transient.fail(SLOW, "timeout") end
    tbl.scheduler:sleep(1)
    if backend.is_closed(tbl) then return backend.closed() end
  end
  local update = { tbl = tbl, thread = false, fiber = false, request = false, pauses = 0 }
  lock.claim(update)
  update.is_following = tbl.follower == update.thread
  holders[tbl] = update
  if tbl.has_callbacks then return leave(update, bypass.allow(pcall, work, update, ...)) end
  return leave(update, pcall(work, update, ...))
end

--- Raises `closed` or `busy` if the update has lost the lock.
---@param update table
function lock.check(update)
  if not update.is_over then return end
  failures.check_open(update.tbl)
  failures.fail("busy", lock.TAKEN)
end

--- Lets other requests run, if it is time to, and then calls `check`.
---@param update table
---@param bytes integer
function lock.pace(update, bytes)
  if update.is_short then return end
  update.pauses = update.pauses + 1
  update.tbl.pace(bytes)
  if update.tbl.life.closed then update.is_over = true end
  update.pauses = update.pauses + 1
  if update.is_over then lock.check(update) end
end

return lock
