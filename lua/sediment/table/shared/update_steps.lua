-- Runs the update of a shared table in short steps, between which other requests get their turn.
local lazy = require "sediment.base.lazy"

local backend = require "sediment.table.backend"
local core = require "sediment.core"
local background = lazy.require "sediment.table.update.background"
local tasks = require "sediment.scheduler.tasks"
local transient = require "sediment.base.transient"

local steps = {
  -- sdm_table_status
  DONE = 0, REWRITING = 1, MORE = 2, LOCKED = 3,
}

-- A step takes about a millisecond, so a lock that is held this long has a suspended holder.
-- The manual promises 250 ms, which includes the waits before and after this time.
local STALLED_MS = 200

local SLICE_MS, STEPS_WITHOUT_YIELD = 3, 16
local slice_began = 0

--- Lets other work run, if it is time to.
---@param tbl table
---@param status integer
---@param count integer
---@return boolean resumes false if the rest must be left to the background
function steps.yield(tbl, status, count)
  local scheduler = tbl.scheduler
  if not scheduler:can_yield() then
    if tbl.must_block or scheduler:allows "wait" then return true end
    if count >= STEPS_WITHOUT_YIELD then tbl.is_lagging = true end
    return not tbl.is_lagging
  end
  if status == steps.LOCKED or core.monotonic_ms() - slice_began >= SLICE_MS then
    scheduler:sleep(1)
    slice_began = core.monotonic_ms()
  end
  return not (scheduler:stopping() and tbl.deferred == coroutine.running())
end

local function must_block(tbl)
  if not tbl.is_current or tbl.log.waits_on_network or tbl.closed then return false end
  if tbl.scheduler:allows "wait" then return false end
  return tbl.source or tbl.map:count()
end

--- Calls `update(tbl, argument)` for a read. A built kv must then return the value, so it blocks
--- where other updates are left to the background.
---@param tbl table any table
---@param update function
---@param argument? any
---@return any, string?, string?
function steps.for_read(tbl, update, argument)
  if not must_block(tbl) then return update(tbl, argument) end
  tbl.must_block = true
  local ok, done, message, code = pcall(update, tbl, argument)
  tbl.must_block = false
  if not ok then error(done, 0) end
  return done, message, code
end

--- Whether the next step waits for the lock. Waiting is pointless while its holder is suspended.
---@param tbl table
---@return boolean
function steps.may_block(tbl)
  return not tbl.scheduler:can_yield() and tbl.map:stalled_ms() < STALLED_MS
end

--- Leaves an update to the background.
---@param tbl table
---@return nil, string, string
function steps.postpone(tbl)
  background.defer(tbl)
  return transient.fail("the table " .. tbl.name .. " is catching up in the background, and "
    .. "this phase cannot wait for it", "busy")
end

--- Call between two steps. Returns nil, message, code if the update must end here.
---@param tbl table
---@param status integer
---@param count integer the steps of this update so far
---@return true?, string?, string?
function steps.pause(tbl, status, count)
  if status == steps.LOCKED and tbl.map:stalled_ms() >= STALLED_MS then
    return transient.fail("a suspended process has locked the table " .. tbl.name, "locked")
  end
  local resumes = steps.yield(tbl, status, count)
  if backend.is_closed(tbl) then return backend.closed() end
  if tbl.until_ms and core.monotonic_ms() > tbl.until_ms then
    return transient.fail("the table " .. tbl.name .. " is catching up in the background", "busy")
  end
  if resumes then return true end
  return steps.postpone(tbl)
end

--- Has a thread remove the file's clean mark, for which the first step would sync.
---@param tbl table
---@return boolean is_open
function steps.reopen(tbl)
  local has_updated = tbl.source and not tbl.offline
  if has_updated or not tbl.scheduler:can_yield() then return true end
  tasks.finish(tbl.scheduler, core.begin_reopen(tbl.map))
  return not backend.is_closed(tbl)
end

--- Updates a table from a local store.
---@param tbl table
---@param finish boolean whether to complete a rewrite too
---@return true?, string?, string?
function steps.update(tbl, finish)
  local count = 0
  local status, build, cut
  while true do
    if not tasks.await_topics(tbl.scheduler, tbl.life) or tbl.closed then
      return backend.closed()
    end
    if count == 0 then tbl.partitions = tbl.topic:partitions() or tbl.partitions end
    status, build, cut = tbl.map:step(steps.may_block(tbl), build, cut)
    if not status then return nil, build, cut end
    if status == steps.DONE then return true end
    if status == steps.REWRITING and not finish then
      background.defer(tbl)
      return true
    end
    count = count + 1
    local resumed, message, code = steps.pause(tbl, status, count)
    if not resumed then return nil, message, code end
  end
end

return steps
