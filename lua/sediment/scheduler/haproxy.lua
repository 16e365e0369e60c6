-- The host for HAProxy. Its Lua API cannot watch a descriptor or wake a task, so waiters poll.
local core = require "sediment.core"
local guard = require "sediment.scheduler.guard"
local unyielding = require "sediment.scheduler.unyielding"

local LINGER_MS = 10
local STOPPING_MS = 200 -- HAProxy reports a soft stop only with all its other statistics.

local CANNOT_YIELD = "it would block HAProxy, which cannot yield in a sample fetch, a "
  .. "converter or a coroutine of your own; do it in a task, a service or an action"
local LOADING = "%s: not while HAProxy starts: a store is opened in the worker, after the fork; "
  .. "do it in a task (core.register_task)"

local haproxy
local has_started, is_stopping, checked_ms = false, false, -STOPPING_MS
local jobs = {}

local function mode(call)
  if core.haproxy_context() then return "yield" end
  return unyielding(call, CANNOT_YIELD)
end

-- Only scripts that are being loaded, and core.register_init, run on the main thread.
local function before_fork(call)
  has_started = has_started or not debug.getinfo(debug.getregistry()[1], 0, "")
  return not has_started and LOADING:format(call) or nil
end

local function stopping()
  local now = core.monotonic_ms()
  if not is_stopping and now - checked_ms >= STOPPING_MS then
    is_stopping, checked_ms = haproxy.get_info().Stopping == 1, now
  end
  return is_stopping
end

-- HAProxy 2.6 never releases the function of a task, so all tasks have the same one.
local function run_job() guard.call("task", table.remove(jobs, 1)) end

local function add_task(f)
  jobs[#jobs + 1] = f
  haproxy.register_task(run_job)
end

local function spawn(f)
  if core.haproxy_context() == nil then return false end
  add_task(f)
  return true
end

local condition = { signal = function() end }

function condition.wait(_, ms)
  haproxy.msleep(ms)
  core.unhook()
end

local function pause()
  haproxy.yield()
  core.unhook()
end

-- HAProxy exits with its last connection, whatever its tasks do.
local function linger(step)
  while step() do condition:wait(LINGER_MS) end
  return true
end

---@return sediment.host
return function()
  haproxy = rawget(_G, "core")
  if type(haproxy) ~= "table" or not (haproxy.get_info and core.haproxy_context) then
    error("bad argument #2 to 'open' (scheduler: \"haproxy\" works only in HAProxy)", 0)
  end
  return {
    mode = mode, before_fork = before_fork, stopping = stopping, spawn = spawn, pause = pause,
    closes_state = true,
    guard = guard.call, log = haproxy.Warning, linger = linger, after_fork = add_task,
    condition = function() return condition end,
    request = function() return (select(2, core.haproxy_context())) end,
    has_thread = function(index, thread) return debug.getregistry()[index] == thread end,
  }
end
