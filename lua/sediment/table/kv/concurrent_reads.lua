-- Lets concurrent reads of a cluster's kv share their updates. Each update takes several requests
-- and a reader with its own threads, so only one is in flight. A read uses the first that begins
-- after its call, since an earlier one may miss a write that was acknowledged meanwhile.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local transient = require "sediment.base.transient"
local turn = require "sediment.table.update.lock"

local concurrent_reads = {}

local CHECK_MS, SLACK_MS = 200, 2000

---@class sediment.table.read_update
---@field state table
---@field until_ms number when another read takes over, in case the host has dropped this one
---@field is_over boolean
---@field results? { [1]: true?, [2]: string?, [3]: string? } unless it has raised an error
---@field [string] any see turn.claim

local function is_closed(state) return state.closed or state.life.closed end

local function is_lost(update)
  return core.monotonic_ms() >= update.until_ms or turn.is_abandoned(update)
end

local function lead(state, work)
  local until_ms = core.monotonic_ms() + state.log.timeout_ms(state.store) + SLACK_MS
  local update = { state = state, until_ms = until_ms, is_over = false, pauses = 0 }
  turn.claim(update)
  state.read_update = update
  local ok, done, message, code = pcall(work, state)
  if state.read_update == update then state.read_update = false end
  update.is_over, update.results = true, ok and { done, message, code } or nil
  if update.has_waiters then state.scheduler:notify() end
  if not ok then error(done, 0) end
  return done, message, code
end

local function await(state, update)
  update.has_waiters = true
  state.scheduler:await(function(arm)
    arm()
    return update.is_over or is_closed(state) or is_lost(update), CHECK_MS
  end, nil, update)
end

--- Returns the results of a call of `work(state)` that has begun after this call. It also returns
--- an outage that an earlier one has met, so that no read waits for two timeouts.
---@param state table
---@param work fun(state: table): true?, string?, string?
---@return true?, string?, string?
function concurrent_reads.update(state, work)
  if not state.scheduler:can_yield() then return work(state) end
  local earlier = state.read_update
  if earlier and earlier.thread == coroutine.running() then return work(state) end
  while true do
    local update = state.read_update
    if not update or is_lost(update) then return lead(state, work) end
    await(state, update)
    if is_closed(state) then return backend.closed() end
    local results = update.results
    if results and (update ~= earlier or transient.is_outage(results[3])) then
      return results[1], results[2], results[3]
    end
  end
end

return concurrent_reads
