-- Lets one coroutine at a time change an in-memory table, so that records are applied, and
-- callbacks called, in order.
--
-- A job is one such turn. It can be taken from a coroutine that will not resume. If that coroutine
-- resumes after all, it finds `update.is_over` set, and must change nothing more.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local fiber_id = require "sediment.scheduler.fiber_id"
local transient = require "sediment.base.transient"

local lock = {}

local PAUSE_MAX_MS = 500

lock.TAKEN = "the table is already being updated, by the caller of this callback or in another "
  .. "coroutine"
local SLOW = "timed out; the table is fetching records over a slow link in the background"

-- nginx replaces coroutine.status with one that knows only the current request.
local status = rawget(coroutine, "_status") or coroutine.status

-- Weak, since plain Lua cannot tell a dropped coroutine from one that is merely suspended.
local holders = setmetatable({}, { __mode = "kv" })

-- A host may drop a coroutine without notice. It then never returns from its pause.
local function is_abandoned(update)
  if update.request then
    if not update.tbl.scheduler.host.has_thread(update.request, update.thread) then return true end
  elseif update.thread and status(update.thread) == "dead" then
    return true
  end
  local now = core.monotonic_ms()
  if update.pauses ~= update.seen_pauses then update.seen_pauses, update.seen_ms = update.pauses, now end
  return update.pauses % 2 == 1 and now - update.seen_ms >= PAUSE_MAX_MS
end

lock.is_abandoned = is_abandoned

--- Ends the current job, if there is one.
---@param tbl table
function lock.revoke(tbl)
  local update = holders[tbl]
  if update then update.is_over, holders[tbl] = true, nil end
end

---@param tbl table
---@return table? update
function lock.holder(tbl)
  local update = holders[tbl]
  if not (update and is_abandoned(update)) then return update end
  lock.revoke(tbl)
  if update.reader then update.reader:close() end
end

--- Whether the caller is a callback of the current job. Without a scheduler, any caller may be.
---@param tbl table
---@return boolean
function lock.is_inside(tbl)
  if not holders[tbl] then return false end
  local update = lock.holder(tbl)
  return update ~= nil and (not tbl.pace or update.thread == coroutine.running())
end

--- Whether the current job is executing, so that the caller is certainly one of its callbacks.
---@param tbl table
---@return boolean
function lock.is_running(tbl)
  local update = holders[tbl]
  local now = update and update.fiber == fiber_id() and (update.thread and status(update.thread) or "running")
  return now == "running" or now == "normal"
end

---@param tbl table
---@return boolean
function lock.can_wait(tbl) return tbl.scheduler:can_yield() and not lock.is_inside(tbl) end

--- Makes the caller the coroutine of a job.
---@param update table
function lock.claim(update)
  local request = update.tbl.scheduler.host.request
  update.thread, update.fiber, update.request = coroutine.running(), fiber_id(), request and request()
end

-- `update` lives until here: compiled code would let go of it once it is in the weak table.
local function leave(update, ok, ...)
  if holders[update.tbl] == update then holders[update.tbl] = nil end
  if update.reader then update.reader:close() end
  if not ok then error(..., 0) end
  return ...
end

--- Returns the results of `work(update, ...)`, or `busy` if it cannot wait for its turn. It waits no
--- longer than the store's timeout for a job that has more time than that.
---@param tbl table
---@param work function
---@return ...
function lock.take(tbl, work, ...)
  local since_ms
  while lock.holder(tbl) do
    if not lock.can_wait(tbl) then return nil, lock.TAKEN, "busy" end
    local fetch_timeout, now = tbl.fetch_timeout, core.monotonic_ms()
    since_ms = since_ms or now
    if fetch_timeout and fetch_timeout:is_in_use() and now - since_ms >= fetch_timeout.timeout_ms then
      return transient.fail(SLOW, "timeout")
    end
    tbl.scheduler:sleep(1)
    if tbl.closed or tbl.life.closed then return backend.closed() end
  end
  local update = { tbl = tbl, thread = false, fiber = false, request = false, pauses = 0 }
  lock.claim(update)
  update.is_following = tbl.follower == update.thread
  holders[tbl] = update
  return leave(update, pcall(work, update, ...))
end

--- Lets other requests run, if it is time to. `update.pauses` is odd meanwhile.
---@param update table
---@param bytes integer
function lock.pace(update, bytes)
  update.pauses = update.pauses + 1
  update.tbl.pace(bytes)
  if update.tbl.life.closed then update.is_over = true end
  update.pauses = update.pauses + 1
end

return lock
