-- Waits for the scheduler's descriptor. nginx can only watch its own sockets, so a light thread
-- reads the same notifications from a Unix socket, and posts a semaphore. A timeout on the socket
-- itself would be logged as an error.
local background = require "resty.sediment.background"
local core = require "sediment.core"
local semaphore = require "ngx.semaphore"

local wakeups = {}

local RETRY_MS, DAY_MS = 1000, 24 * 3600 * 1000

local events, ready
local relay -- nil, "connecting", "connected" or "ending"
local started_ms, is_waiting, was_used = -RETRY_MS, false, false

local function post()
  if ready:count() < 1 then ready:post(1) end
end

local function read()
  local address, socket = events:address(), ngx.socket.tcp()
  if address and socket:connect("unix:" .. address) then
    socket:settimeout(2 * DAY_MS)
    relay = "connected"
    repeat post() until ngx.worker.exiting() or not socket:receiveany(64) or relay == "ending"
    socket:close()
  end
  relay = nil
  post()
end

-- Draining first makes sure that the notification writes a byte.
local function end_idle_relay()
  local is_needed = (is_waiting or was_used) and core.monotonic_ms() - started_ms < DAY_MS
  was_used = false
  if relay ~= "connected" or is_needed and not ngx.worker.exiting() then return end
  relay = "ending"
  events:drain()
  events:notify()
end

--- Without a socket, as when no directory is writable, it polls.
---@param timeout_ms integer
---@param its_events any
function wakeups.wait(_, timeout_ms, its_events)
  events, ready = its_events, ready or assert(semaphore.new())
  if not relay and core.monotonic_ms() - started_ms >= RETRY_MS and not ngx.worker.exiting() then
    relay, started_ms = "connecting", core.monotonic_ms()
    background.watch(end_idle_relay)
    if background.start(read) == false then relay = nil end
  end
  is_waiting = true
  ready:wait(((relay == "connected" and timeout_ms or 1) + 0.5) / 1000)
  is_waiting, was_used = false, true
end

return wakeups
