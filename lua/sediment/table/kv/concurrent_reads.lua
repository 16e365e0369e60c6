-- Lets concurrent reads of a cluster's kv share their updates. Each update takes several requests
-- and a reader with its own threads, so only one is in flight. A read uses the first that begins
-- after its call, since an earlier one may miss a write that was acknowledged meanwhile.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local transient = require "sediment.base.transient"
local lock = require "sediment.table.update.lock"

local concurrent_reads = {}

local CHECK_MS, SLACK_MS = 200, 2000

---@class sediment.table.read_update
---@field tbl table
---@field until_ms number when another read takes over, in case the host has dropped this one
---@field is_over boolean
---@field results? { [1]: true?, [2]: string?, [3]: string? } unless it has raised an error
---@field [string] any see lock.claim

local is_closed = backend.is_closed

local function is_lost(update)
  return core.monotonic_ms() >= update.until_ms or lock.is_abandoned(update)
end

local function lead(tbl, work)
  local until_ms = core.monotonic_ms() + tbl.log.timeout_ms(tbl.store) + SLACK_MS
  local update = { tbl = tbl, until_ms = until_ms, is_over = false, pauses = 0 }
  lock.claim(update)
  tbl.read_update = update
  local ok, done, message, code = pcall(work, tbl)
  if tbl.read_update == update then tbl.read_update = false end
  update.is_over = true
  if ok then update.results = { done, message, code } end
  if update.has_waiters then tbl.scheduler:notify() end
  if not ok then error(done, 0) end
  return done, message, code
end

local function await(tbl, update)
  update.has_waiters = true
  tbl.scheduler:await(function(arm)
    arm()
    return update.is_over or is_closed(tbl) or is_lost(update), CHECK_MS
  end, nil, update)
end

--- Returns the results of a call of `work(tbl)` that has begun after this call. It also returns
--- an outage that an earlier one has met, so that no read waits for two timeouts.
---@param tbl table
---@param work fun(tbl: table): true?, string?, string?
---@return true?, string?, string?
function concurrent_reads.update(tbl, work)
  if not tbl.scheduler:can_yield() then return work(tbl) end
  local earlier = tbl.read_update
  if earlier and earlier.thread == coroutine.running() then return work(tbl) end
  while true do
    local update = tbl.read_update
    if not update or is_lost(update) then return lead(tbl, work) end
    await(tbl, update)
    if is_closed(tbl) then return backend.closed() end
    local results = update.results
    if results then
      local done, message, code = results[1], results[2], results[3]
      if update ~= earlier or transient.is_outage(code) then return done, message, code end
    end
  end
end

return concurrent_reads
