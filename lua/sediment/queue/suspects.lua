-- A *suspect* task may have crashed its worker, so it runs alone. A crash ends the tasks of every
-- queue and store in the process, so all background work shares one lock. Its owner has found a
-- suspect task, and waits or runs it.
local core = require "sediment.core"
local layout = require "sediment.queue.state.layout"

local suspects = {
  busy = 0, -- runners, and takes in flight
  changes = 0, -- how often the waiters were woken
}

local owner = nil ---@type sediment.queue.work?
local is_running, until_ms = false, 0
local schedulers = setmetatable({}, { __mode = "k" })

--- A task is suspect after two crashes in a row, or one before its last attempt.
---@param attempts integer that it has used
---@param kind string as in its key
---@param options sediment.queue.options
---@return boolean
function suspects.is_suspect(attempts, kind, options)
  if kind == layout.LEASED_AGAIN then return true end
  return kind == layout.LEASED and attempts + 1 >= options.attempts
end

local function wake()
  suspects.changes = suspects.changes + 1
  for scheduler in pairs(schedulers) do scheduler:notify() end
end

---@param work sediment.queue.work
function suspects.join(work) schedulers[work.scheduler] = true end

---@return sediment.queue.work?
function suspects.owner()
  if owner and owner.life.closed then return nil end
  return owner
end

--- Whether `work` must not take a task now.
---@param work sediment.queue.work
---@return boolean
function suspects.excludes(work)
  if not suspects.owner() then return false end
  return owner ~= work or is_running
end

--- How much longer a suspect task of `work` waits for the others. Those may never end, so it is at
--- most one lease.
---@param work sediment.queue.work
---@return number
function suspects.patience_ms(work)
  if owner ~= work then return math.huge end
  if suspects.busy == 0 then return 0 end
  return math.max(0, until_ms - core.monotonic_ms())
end

--- Keeps other tasks from starting, unless the lock has an owner.
---@param work sediment.queue.work
function suspects.lock(work)
  if suspects.owner() then return end
  owner, is_running, until_ms = work, false, core.monotonic_ms() + work.options.lease_ms
end

--- Call when the owner starts its suspect task.
function suspects.begin_suspect() is_running = true end

---@param work sediment.queue.work
---@param has_ended? boolean its suspect task has, if that was started
function suspects.unlock(work, has_ended)
  if owner ~= work then return end
  if is_running and not has_ended then return end
  owner = nil
  wake()
end

function suspects.enter() suspects.busy = suspects.busy + 1 end

---@param work sediment.queue.work
function suspects.leave(work)
  suspects.busy = suspects.busy - 1
  if suspects.busy == 0 and owner and owner ~= work then wake() end
end

return suspects
