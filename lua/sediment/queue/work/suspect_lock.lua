-- Lets a suspect task run alone. A crash ends the tasks of every queue and store in the process, so
-- all background work shares this lock. Its owner has found a suspect task, and waits or runs it.
local core = require "sediment.core"

local suspect_lock = {
  busy = 0, -- runners, and takes in flight
  changes = 0, -- how often the waiters were woken
}

local owner = nil ---@type sediment.queue.work?
local is_running, until_ms = false, 0
local schedulers = setmetatable({}, { __mode = "k" })

local function wake()
  suspect_lock.changes = suspect_lock.changes + 1
  for scheduler in pairs(schedulers) do scheduler:notify() end
end

---@param work sediment.queue.work
function suspect_lock.join(work) schedulers[work.scheduler] = true end

---@return sediment.queue.work?
function suspect_lock.owner()
  if owner and owner.life.closed then return nil end
  return owner
end

--- Whether `work` must not take a task now.
---@param work sediment.queue.work
---@return boolean
function suspect_lock.excludes(work)
  if not suspect_lock.owner() then return false end
  return owner ~= work or is_running
end

--- How much longer a suspect task of `work` waits for the others. Those may never end, so it is at
--- most one lease.
---@param work sediment.queue.work
---@return number
function suspect_lock.patience_ms(work)
  if owner ~= work then return math.huge end
  if suspect_lock.busy == 0 then return 0 end
  return math.max(0, until_ms - core.monotonic_ms())
end

--- Keeps other tasks from starting, unless the lock has an owner.
---@param work sediment.queue.work
function suspect_lock.lock(work)
  if suspect_lock.owner() then return end
  owner, is_running, until_ms = work, false, core.monotonic_ms() + work.options.lease_ms
end

--- Call when the owner starts its suspect task.
function suspect_lock.begin_suspect() is_running = true end

---@param work sediment.queue.work
---@param has_ended? boolean its suspect task has, if that was started
function suspect_lock.unlock(work, has_ended)
  if owner ~= work then return end
  if is_running and not has_ended then return end
  owner = nil
  wake()
end

function suspect_lock.enter() suspect_lock.busy = suspect_lock.busy + 1 end

---@param work sediment.queue.work
function suspect_lock.leave(work)
  suspect_lock.busy = suspect_lock.busy - 1
  if suspect_lock.busy == 0 and owner and owner ~= work then wake() end
end

return suspect_lock
