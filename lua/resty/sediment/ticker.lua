-- The one timer of a worker that drives all pollers. nginx runs at most lua_max_running_timers at
-- a time and drops the rest, so a timer per poller would displace the application's own.
local core = require "sediment.core"
local semaphore = require "ngx.semaphore"

local ticker = {}

--- The shortest pause between two ticks, in seconds.
ticker.STEP = 0.001

local RETRY_MS = 1000

---@class resty.sediment.ticking
---@field tick fun(self): number? returns the seconds until its next tick, or nil to be removed

---@type table<resty.sediment.ticking, true>
local active = {}
local running = false
local requested_ms = -RETRY_MS
local alarm -- the semaphore that ends a long pause, while there is one

---@return number? pause nil if nothing is active
local function tick_all()
  local shortest
  for poller in pairs(active) do
    local pause = poller:tick()
    if pause then shortest = math.min(pause, shortest or pause) else active[poller] = nil end
  end
  return shortest
end

local function loop()
  for pause in tick_all do
    if pause > ticker.STEP then
      alarm = assert(semaphore.new())
      alarm:wait(pause)
      alarm = nil
    else
      ngx.sleep(ticker.STEP)
    end
  end
end

local function run()
  if running then return end
  running = true
  local ok, failure = pcall(loop)
  running, requested_ms = false, -RETRY_MS
  if not ok then error(failure, 0) end
end

--- Calls `poller:tick()` repeatedly until it returns nil. A tick must not yield, and may come
--- earlier than it was asked for.
---@param poller resty.sediment.ticking
function ticker.add(poller)
  if alarm and not active[poller] then alarm:post(1) end
  active[poller] = true
  if not running and core.monotonic_ms() - requested_ms >= RETRY_MS then
    requested_ms = core.monotonic_ms()
    ngx.timer.at(0, run)
  end
end

---@return boolean running false until the timer starts: nginx may reject or drop it
function ticker.is_running() return running end

---@param poller resty.sediment.ticking
function ticker.remove(poller) active[poller] = nil end

return ticker
