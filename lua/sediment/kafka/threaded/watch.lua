-- Waits for records on a cluster. The waiters for one log end share a request, which does not
-- yield, so that a slow broker does not hold up the scheduler's other checks.
local core = require "sediment.core"

local INTERVAL_MS = 100

-- Returns the time until the next check. A failure counts as news, so that each waiter meets it.
local function poll(watch, store, name, partition)
  local now = core.monotonic_ms()
  if now < watch.due_ms then return watch.due_ms - now end
  local request = watch.request or store.agents:begin("log_end", name, partition)
  watch.request = request
  if request and not request:is_answered() and now < request.until_ms then return INTERVAL_MS end
  watch.request, watch.due_ms = nil, now + INTERVAL_MS
  watch.log_end = math.huge -- Taking the answer may raise.
  watch.log_end = request and request:take() or math.huge
  return INTERVAL_MS
end

--- Yields until the log may have passed `offset`. Returns "over" if the scheduler is stopping or
--- something was closed, and false after the timeout.
---@param store table the store's handle
---@param name string the topic
---@param partition? integer nil for the sum over all partitions
---@param offset integer
---@param timeout_ms? number
---@param owner? { closed: boolean }
---@return boolean|"over"
return function(store, name, partition, offset, timeout_ms, owner)
  local key, scheduler = name .. "/" .. (partition or "all"), store.scheduler
  local watch = store.watches[key] or { due_ms = 0 }
  store.watches[key] = watch
  local before = watch.due_ms
  local function is_over() return scheduler:stopping() or store.closed or owner and owner.closed end
  local came = scheduler:await(function(arm)
    arm()
    if is_over() then return true end
    local due_ms = poll(watch, store, name, partition)
    return watch.due_ms ~= before and watch.log_end > offset, due_ms
  end, timeout_ms)
  return is_over() and "over" or came
end
