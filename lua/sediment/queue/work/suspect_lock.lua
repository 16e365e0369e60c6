-- Lets a suspect task run alone. A crash ends the tasks of every queue and store in the process, so
-- all background work shares this lock. Its owner has found a suspect task, and waits or runs it.
local core = require "sediment.core"

local pool = {
  busy = 0, -- runners, and takes in flight
  changes = 0, -- how often the waiters were woken
}

local owner = nil ---@type sediment.queue.work?
local is_running, until_ms = false, 0
local schedulers = setmetatable({}, { __mode = "k" })

local function wake()
  pool.changes = pool.changes + 1
  for scheduler in pairs(schedulers) do scheduler:notify() end
end

---@param work sediment.queue.work
function pool.join(work) schedulers[work.scheduler] = true end

---@return sediment.queue.work?
function pool.owner() return owner and not owner.life.closed and owner or nil end

--- Whether `work` must not take a task now.
---@param work sediment.queue.work
---@return boolean
function pool.excludes(work) return pool.owner() ~= nil and (owner ~= work or is_running) end

--- How much longer a suspect task of `work` waits for the others. Those may never end, so it is at
--- most one lease.
---@param work sediment.queue.work
---@return number
function pool.patience_ms(work)
  if owner ~= work then return math.huge end
  return pool.busy > 0 and math.max(0, until_ms - core.monotonic_ms()) or 0
end

--- Keeps other tasks from starting, unless the lock has an owner.
---@param work sediment.queue.work
function pool.lock(work)
  if pool.owner() then return end
  owner, is_running, until_ms = work, false, core.monotonic_ms() + work.options.lease_ms
end

--- Call when the owner starts its suspect task.
function pool.begin_suspect() is_running = true end

---@param work sediment.queue.work
---@param has_ended? boolean its suspect task has, if that was started
function pool.unlock(work, has_ended)
  if owner ~= work or is_running and not has_ended then return end
  owner = nil
  wake()
end

function pool.enter() pool.busy = pool.busy + 1 end

---@param work sediment.queue.work
function pool.leave(work)
  pool.busy = pool.busy - 1
  if pool.busy == 0 and owner and owner ~= work then wake() end
end

return pool
