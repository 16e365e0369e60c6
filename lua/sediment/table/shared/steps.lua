-- How the steps of a shared table's work are run.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local scheduling = require "sediment.table.update.background"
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
---@param state table
---@param status integer
---@param count integer
---@return boolean resumes false if the rest must be left to the background
function steps.yield(state, status, count)
  local scheduler = state.scheduler
  if not scheduler:can_yield() then
    if state.must_block or scheduler:allows "wait" then return true end
    state.is_lagging = state.is_lagging or count >= STEPS_WITHOUT_YIELD
    return not state.is_lagging
  end
  if status == steps.LOCKED or core.monotonic_ms() - slice_began >= SLICE_MS then
    scheduler:sleep(1)
    slice_began = core.monotonic_ms()
  end
  return not (scheduler:stopping() and state.deferred == coroutine.running())
end

local function must_block(state)
  if not state.is_current or state.log.waits_on_network or state.closed then return false end
  return not state.scheduler:allows "wait" and (state.source or state.map:count())
end

--- Calls `update(state, argument)` for a read. A built kv must then return the value, so it blocks
--- where other updates are left to the background.
---@param state table any table
---@param update function
---@param argument? any
---@return any, string?, string?
function steps.for_read(state, update, argument)
  if not must_block(state) then return update(state, argument) end
  state.must_block = true
  local ok, done, message, code = pcall(update, state, argument)
  state.must_block = false
  if not ok then error(done, 0) end
  return done, message, code
end

--- Whether the next step waits for the lock. Waiting is pointless while its holder is suspended.
---@param state table
---@return boolean
function steps.may_block(state)
  return not state.scheduler:can_yield() and state.map:stalled_ms() < STALLED_MS
end

--- Leaves an update to the background.
---@param state table
---@return nil, string, string
function steps.postpone(state)
  scheduling.defer(state)
  return transient.fail("the table " .. state.name .. " is catching up in the background, and "
    .. "this phase cannot wait for it", "busy")
end

--- Call between two steps. Returns nil, message, code if the update must end here.
---@param state table
---@param status integer
---@param count integer the steps of this update so far
---@return true?, string?, string?
function steps.pause(state, status, count)
  if status == steps.LOCKED and state.map:stalled_ms() >= STALLED_MS then
    return transient.fail("a suspended process has locked the table " .. state.name, "locked")
  end
  local resumes = steps.yield(state, status, count)
  if state.closed or state.life.closed then
    return nil, "the table was closed during the update", "closed"
  end
  if state.until_ms and core.monotonic_ms() > state.until_ms then
    return transient.fail("the table " .. state.name .. " is catching up in the background", "busy")
  end
  if resumes then return true end
  return steps.postpone(state)
end

--- Has a thread remove the file's clean mark, for which the first step would sync.
---@param state table
---@return boolean is_open
function steps.reopen(state)
  local has_updated = state.source and not state.offline
  if has_updated or not state.scheduler:can_yield() then return true end
  tasks.finish(state.scheduler, core.begin_reopen(state.map))
  return not (state.closed or state.life.closed)
end

--- Updates a table from a local store.
---@param state table
---@param finish boolean whether to complete a rewrite too
---@return true?, string?, string?
function steps.update(state, finish)
  local count = 0
  local status, build, cut
  while true do
    if not tasks.await_topics(state.scheduler, state.life) or state.closed then
      return backend.closed()
    end
    if count == 0 then state.partitions = state.topic:partitions() or state.partitions end
    status, build, cut = state.map:step(steps.may_block(state), build, cut)
    if not status then return nil, build, cut end
    if status == steps.DONE then return true end
    if status == steps.REWRITING and not finish then
      scheduling.defer(state)
      return true
    end
    count = count + 1
    local resumed, message, code = steps.pause(state, status, count)
    if not resumed then return nil, message, code end
  end
end

return steps
