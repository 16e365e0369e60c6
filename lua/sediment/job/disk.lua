-- Keeps an exactly-once job within the free space of a local store.
local core = require "sediment.core"
local space = require "sediment.local.space"

local disk = {}

local function needs_reserve(run)
  if not run.script.exactly_once or not run.source.is_local then return false end
  local store = run.options.store
  if core.life(store).closed then return false end
  local _, is_full = core.disk_room(store)
  if not is_full then return false end
  for _, name in ipairs(run.script.reads) do
    if space.is_awaited(store, name, run.options.group) then return true end
  end
  return false
end

--- Calls `f(run, ...)`, which starts or commits the job. If the job's input has filled the disk,
--- `f` may use the reserve, also to create the job's topics and to save its checkpoint.
---@param run sediment.job.run
---@param f function
---@return ...
function disk.call(run, f, ...)
  if not needs_reserve(run) then return f(run, ...) end
  return space.borrow(run.options.store, f, run, ...)
end

--- Lowers the size at which the job commits, if the disk is nearly full.
---@param output sediment.job.output
function disk.limit_commit(output)
  local store = output.outbox.store
  if not output.outbox.is_local or core.life(store).closed then return end
  output.full = math.min(output.full, space.commit_bytes((core.disk_room(store))))
end

--- Compacts the tables whose logs take much of the free space.
---@param output sediment.job.output
function disk.after_commit(output)
  local outbox = output.outbox
  if not outbox.is_local then return end
  local tables = {}
  for _, target in pairs(outbox.targets) do
    if target.updated then table.insert(tables, target.updated) end
  end
  space.limit_all(outbox.store, tables)
  disk.limit_commit(output)
end

return disk
