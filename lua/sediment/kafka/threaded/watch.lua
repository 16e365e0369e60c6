-- Polls log end offsets on a cluster without yielding, so that a slow broker does not block the
-- timer that all pollers of the worker share.
local core = require "sediment.core"
local poller = require "sediment.scheduler.poller"
local ticker = require "resty.sediment.ticker"

local INTERVAL_MS = 100
local UNKNOWN = -math.huge -- wakes no waiter

---@param store table
---@param name string
---@param partition? integer
---@return fun(): number?, number? check returns the offset and the seconds until the next check
local function checker(store, name, partition)
  local request, due_ms = nil, 0
  return function()
    if ngx.worker.exiting() or store.closed then return nil end
    local now = core.monotonic_ms()
    if now < due_ms then return UNKNOWN, (due_ms - now) / 1000 end
    request = request or store.agents:begin("log_end", name, partition)
    if not request then return nil end
    if not request:is_answered() and now < request.until_ms then return UNKNOWN, ticker.STEP end
    local finished = request
    request, due_ms = nil, now + INTERVAL_MS
    return finished:take(), INTERVAL_MS / 1000
  end
end

--- Returns the store's poller for a log end offset.
---@param store table the store's handle
---@param name string the topic
---@param partition? integer nil for the sum over all partitions
---@return table poller
return function(store, name, partition)
  return poller.of_log(store, name, partition, checker(store, name, partition), INTERVAL_MS / 1000)
end
