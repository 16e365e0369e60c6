-- Keeps an exactly-once job within the free space of a local store.
local check = require "sediment.base.check"
local core = require "sediment.core"
local space = require "sediment.local.space"

local disk = {}

local function needs_loan(run)
  local store, group = run.options.store, run.options.group
  if not (run.script.exactly_once and store and check.is_local_store(store)) then return false end
  if core.life(store).closed or not select(2, core.disk_room(store)) then return false end
  for _, name in ipairs(run.script.reads) do
    if space.is_awaited(store, name, group) then return true end
  end
  return false
end

--- Calls `f(run, ...)`, which starts or commits the job. If the job's input has filled the disk,
--- `f` may use the reserve, also to create the job's topics and to save its checkpoint.
---@param run { options: table, script: table }
---@param f function
---@return ...
function disk.call(run, f, ...)
  if not needs_loan(run) then return f(run, ...) end
  return space.borrow(run.options.store, f, run, ...)
end

--- Lowers the size at which the job commits, if the disk is nearly full.
---@param run sediment.job.once
function disk.limit_commit(run)
  local store = run.outbox.store
  if not run.outbox.is_local or core.life(store).closed then return end
  run.full = math.min(run.full, space.commit_bytes(store))
end

--- Compacts the tables whose logs take much of the free space.
---@param run sediment.job.once
function disk.after_commit(run)
  local outbox = run.outbox
  for _, target in pairs(outbox.is_local and outbox.targets or {}) do
    local state = target.updated
    if state and not (state.closed or state.life.closed) then
      space.limit(outbox.store, state, math.huge)
    end
  end
  disk.limit_commit(run)
end

return disk
