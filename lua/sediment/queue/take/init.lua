-- Takes a task, and waits for one. These functions return their failures, as queue:take does.
local Edit = require "sediment.queue.state.edit"
local choose = require "sediment.queue.take.claim"
local clock = require "sediment.queue.state.clock"
local core = require "sediment.core"
local disk = require "sediment.queue.state.disk"
local errors = require "sediment.base.errors"
local group = require "sediment.queue.group"
local layout = require "sediment.queue.state.layout"
local lazy = require "sediment.base.lazy"
local lease = require "sediment.queue.lease"
local old_expiries = require "sediment.queue.take.old_expiries"
local remote = require "sediment.local.remote"
local waits = require "sediment.local.waits"

local formats = lazy.require "sediment.queue.formats"

local take = {}

-- A wait that blocks notices added partitions and a clock step only when it ends.
local BLOCKING_MS = 1000
local FULL_MS = 10 * 60000 -- between two reports of max_pending
local TRY_AGAIN = { has_more = true } -- stands for a claim
local FULL = "%d tasks are leased or await a retry, so no new record is taken until one is "
  .. "finished (max_pending)"
local HOLD_RESTORED = "added the group to the topic's retention.groups again, so that retention "
  .. "deletes no record before it is taken"

local function restore_hold(state)
  local is_restored, message =
    errors.catch(group.set_hold, state.store, state.topic, state.group, true)
  if is_restored or message then state:warn(message or HOLD_RESTORED) end
  if message then state.config_version = nil end
end

local function correct_times(state, claim)
  local has_moved, message = errors.catch(clock.correct, state)
  if message then state:warn(message) end
  if has_moved then claim.has_more = true end
end

-- Returns why `max_pending` or a full disk keeps the claim from new records, if that is a failure.
local function report_full(state, options, claim)
  if state.is_short then return disk.stall(state, claim) end
  if math.abs(claim.now - state.full_ms) < FULL_MS then return nil end
  state.full_ms = claim.now
  state:warn(FULL:format(options.max_pending))
end

-- A failure of the topic does not keep the tasks in the state from being taken.
local function claim_once(state, options, request)
  if state.until_measure <= 0 then
    disk.check(state)
    if state:is_closed() then return nil, state.CLOSED, "closed" end
  end
  local has_changed, message, code = false, nil, nil ---@type any, any, any
  if not state:is_current() then has_changed, message, code = errors.catch(state.refresh, state) end
  if has_changed then restore_hold(state) end
  local done, claim, why = Edit.try(state, choose, options, request)
  if not done then return nil, claim, why end

  if not message then message, code = claim.message, claim.code end
  local stall = claim.is_full and report_full(state, options, claim)
  if stall then message, code = stall, "disk_full" end
  if claim.awaits_old_expiries and not claim.token then
    local _, failure, its_code = errors.catch(old_expiries.read_more, state)
    if failure then return nil, failure, its_code end
  end
  if not message then return claim end
  if not (claim.token or claim.has_more) then return nil, message, code end
  if claim.token and code ~= "would_block" then state:warn(message) end
  return claim
end

-- Returns as `take.once`. For `work`, a record that does not fit is only a failed attempt.
local function decoded(state, options, task)
  local done, message, code = formats.decode_task(options.formats.chosen, task)
  if done then return task end
  if not (options.is_work and code == "invalid_record") then return nil, message, code end
  state:warn(message)
  return false, TRY_AGAIN
end

--- One transaction. Returns a task; or false and what the next try should wait for; or a failure.
---@param state sediment.queue.state
---@param options sediment.queue.options
---@param request sediment.queue.request
---@return sediment.task|false|nil, any, string?
function take.once(state, options, request)
  local claim, message, code = claim_once(state, options, request)
  if code == "would_block" then
    claim, message, code = remote.call(state.store, claim_once, state, options, request)
  end
  -- Retention can then free some space.
  if code == "disk_full" and not state.life.closed then group.commit(state) end
  if not claim then return nil, message, code end

  if clock.is_doubtful(state.counts, claim.now) then correct_times(state, claim) end
  local age = claim.now - state.committed_ms
  if age >= group.COMMIT_MS or age <= -group.COMMIT_MS then group.commit(state) end
  if state:is_closed() then return nil, state.CLOSED, "closed" end
  if not claim.token then return false, claim end
  local task = lease.new_task(state, claim)
  state.spare_claim, claim.records, claim.text = claim, false, false
  local of_queue = options.formats --[[@as sediment.queue.formats]]
  if of_queue.final_for ~= state.topic then formats.current(of_queue, state.topic or nil) end
  if of_queue.chosen then return decoded(state, options, task) end
  return task
end

--- Where the logs end. Call it before the try that `wait` follows, so that no record is missed.
---@param state sediment.queue.state
---@return any[] a list for core.wait_any, which begins with the state's own topic
function take.ends(state)
  local own = state.table.topic
  local list = { own, 0, own:latest(0) or 0 } ---@type any[]
  for i, reader in ipairs(state.readers) do
    local p = reader.partition
    list[3 * i + 1], list[3 * i + 2], list[3 * i + 3] = reader.topic, p, reader.topic:latest(p) or 0
  end
  return list
end

--- Sleeps until another try may find a task. Returns "over" if the scheduler is stopping, or if
--- `owner` is closed or interrupted. The next try reports any failure.
---@param state sediment.queue.state
---@param ends any[]
---@param claim sediment.queue.claim of the last try
---@param timeout_ms number
---@param owner table as for waits.any
---@return any
function take.wait(state, ends, claim, timeout_ms, owner)
  local store, scheduler, topic, count = state.store, state.scheduler, state.topic, #ends / 3 - 1
  if claim.has_more then
    if scheduler:can_yield() then scheduler:sleep(1) end
    return true
  end
  local due, began = claim.due, claim.now
  if state.has_moved then due = math.min(due, state.committed_ms + group.COMMIT_MS) end
  timeout_ms = math.min(timeout_ms, due - core.now(store))
  if not scheduler:can_yield() then timeout_ms = math.min(timeout_ms, BLOCKING_MS) end
  if claim.is_blocked then ends = { ends[1], ends[2], ends[3] } end
  return (waits.any(scheduler, ends, math.max(0, timeout_ms), owner, function()
    local now = core.now(store)
    if now >= due or now < began - layout.CLOCK_MS then return true end
    return topic and topic:partitions() ~= count or false
  end))
end

--- Returns a task, or just nil after the timeout.
---@param state sediment.queue.state
---@param options sediment.queue.options
---@param request sediment.queue.request
---@param timeout_ms number
---@param owner table
---@return sediment.task?, string?, string?
function take.task(state, options, request, timeout_ms, owner)
  local task, claim, code = take.once(state, options, request)
  if task then return task end
  local until_ms, ends = core.monotonic_ms() + timeout_ms, nil
  while task == false do
    local left = until_ms - core.monotonic_ms()
    if left <= 0 and not claim.has_more then
      group.commit(state) -- The program may not call again for a long time.
      return nil
    end
    -- The first try had no ends, so only a second one shows that there is nothing to take.
    local may_wait = ends or claim.has_more
    local is_over = may_wait and take.wait(state, ends or {}, claim, left, owner) == "over"
    if owner.closed or state.life.closed then return nil, state.CLOSED, "closed" end
    if is_over then return nil end
    ends = take.ends(state)
    task, claim, code = take.once(state, options, request)
  end
  if task then return task end
  return nil, claim, code
end

return take
