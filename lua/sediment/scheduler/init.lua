-- How calls wait. A scheduler wraps a host, which is the few functions of an event loop that
-- docs/hosts.md describes. Everything above this directory is the same for every host.
local lazy = require "sediment.base.lazy"

local Poller = require "sediment.scheduler.poller"
local check = require "sediment.base.check"
local new_pacer = require "sediment.scheduler.pace"
local printable = require "sediment.base.printable"

local HOSTS = {
  cqueues = lazy.require "sediment.scheduler.cqueues",
  haproxy = require "sediment.scheduler.haproxy",
  luv = lazy.require "sediment.scheduler.luv",
}

--- Returns whether it wants another call. It may yield, and must not raise.
---@alias sediment.linger_step fun(is_last?: boolean): boolean

---@class sediment.host
---@field mode fun(call: string?, cost: string, instead?: string): string?, string? "yield",
--- "block", or nil and why the call is rejected. Without `call` it is only a query.
---@field wait? fun(fd: integer, timeout_ms: integer, events: any) without it, waiters poll
---@field spawn? fun(f: function): boolean? false if it cannot
---@field isolate? fun(f: function, may_share?: boolean): true?, string?, string? see Scheduler
---@field is_lasting? fun(): boolean whether the host may never free what the caller allocates
---@field pause? fun()
---@field stopping? fun(): boolean
---@field linger? fun(step: sediment.linger_step): boolean for background work once the host is
--- stopping: repeats `step` without keeping the process alive, or returns false
---@field condition? fun(): sediment.condition
---@field log? fun(message: string)
---@field log_info? fun(message: string) replaces `log` for the level "info"
---@field loop? fun(): any identifies the running loop, if there can be several
---@field before_fork? fun(call: string): string? why no store may be opened yet
---@field after_fork? fun(f: function) runs it in the background once stores may be opened
---@field request? fun(): any for a host that drops the coroutines of a request without notice
---@field has_thread? fun(request: any, thread: thread): boolean
---@field guard? fun(call: string, f: function, ...): ... for a host that preempts; see guard.lua
---@field closes_state? boolean it may close the Lua state at an orderly stop, but not at an error
---@field prefix? string of the names that handles print

---@class sediment.scheduler
---@field host sediment.host
---@field poller sediment.poller
local Scheduler = {}
Scheduler.__index = Scheduler

---@param host sediment.host
---@return sediment.scheduler
function Scheduler.new(host)
  return setmetatable({ host = host, poller = Poller.new(host) }, Scheduler)
end

--- For a store that was opened without one.
Scheduler.blocking = Scheduler.new { mode = function() return "block" end }

---@param life table the state of a store
---@return sediment.scheduler
function Scheduler.of(life) return life.scheduler or Scheduler.blocking end

local function yield_in_coroutines() return coroutine.isyieldable() and "yield" or "block" end

local function adopt(object)
  local host = {}
  for _, name in ipairs { "wait", "spawn", "mode", "pause", "stopping", "condition", "log" } do
    local f, is_required = object[name], name == "wait" or name == "spawn"
    if type(f) ~= "function" and (f ~= nil or is_required) then
      check.refuse("open", 2, ("scheduler.%s: function expected, got %s"):format(name, type(f)), 1)
    end
    host[name] = f
  end
  local mode = host.mode or yield_in_coroutines
  function host.mode(call, cost)
    local ok, result = pcall(mode, call or cost, cost)
    if ok then return result == "yield" and result or "block" end
    return nil, result
  end
  return host
end

---@param option any the option `scheduler` of sediment.open
---@return sediment.scheduler
function Scheduler.from_option(option)
  if type(option) == "table" then return Scheduler.new(adopt(option)) end
  local new_host = HOSTS[check.keyword(option)]
  if new_host then return Scheduler.new(new_host()) end
  error(("bad argument #2 to 'open' (scheduler: \"luv\", \"cqueues\", \"haproxy\" or a table "
    .. "expected, got %s)"):format(check.shown(option)), 0)
end

--- Returns "yield" or "block", or raises where the host allows neither.
---@param call string
---@param cost "wait"|"work"
---@param level? integer as the caller would pass it to `error`; without it there is no position
---@param instead? string advice for the message
---@return string
function Scheduler:mode(call, cost, level, instead)
  local mode, rejection = self.host.mode(call, cost, instead)
  if not mode then error(rejection, level and level + 1 or 0) end
  return mode
end

---@param cost "wait"|"work"
---@return boolean
function Scheduler:allows(cost) return self.host.mode(nil, cost) ~= nil end

---@return boolean
function Scheduler:can_yield() return self.host.mode(nil, "wait") == "yield" end

---@return boolean
function Scheduler:stopping() return self.host.stopping ~= nil and self.host.stopping() end

--- Returns why a store cannot be opened yet, in a process that will fork its workers.
---@param call string
---@return string?
function Scheduler:before_fork(call)
  return self.host.before_fork and self.host.before_fork(call)
end

--- Raises that reason, if there is one.
---@param call string
function Scheduler:check_forked(call)
  local rejection = self:before_fork(call)
  if rejection then error(rejection, 0) end
end

---@param message string
---@param level? sediment.level
function Scheduler:log(message, level)
  message = printable(message)
  if level == "info" and self.host.log_info then return self.host.log_info(message) end
  if self.host.log then return self.host.log(message) end
  io.stderr:write(message, "\n")
end

--- Runs `work(argument)` in the background. It must return once the scheduler is stopping.
---@param work function
---@param argument any
---@return boolean started
function Scheduler:spawn(work, argument)
  return self.host.spawn ~= nil and self.host.spawn(function()
    local ok, failure = pcall(work, argument)
    if not ok then self:log("sediment: " .. tostring(failure)) end
  end) ~= false
end

--- How long a function given to `isolate` should keep taking new work.
Scheduler.RENEW_MS = 1000

--- For background work that calls the program's functions. Calls `f` and waits for it, in nginx in
--- a new timer, whose memory is freed afterwards. `f` may therefore run in another coroutine.
--- The code is "script" if `f` was ended without unwinding, and "busy" if it could not start.
--- What `f` raises is raised again.
---@param f function
---@param may_share? boolean simultaneous calls may use one timer, and so be ended together
---@return true?, string?, string?
function Scheduler:isolate(f, may_share)
  if self.host.isolate then return self.host.isolate(f, may_share) end
  f()
  return true
end

--- Whether the caller must use `isolate` to call the program's functions.
---@return boolean
function Scheduler:is_lasting() return self.host.is_lasting ~= nil and self.host.is_lasting() end

--- See Poller:await. The caller must be able to yield, as for `sleep`.
---@param is_over sediment.poller.check
---@param timeout_ms? number
---@param key? any
---@return boolean
function Scheduler:await(is_over, timeout_ms, key)
  return self.poller:await(is_over, timeout_ms or math.huge, key or is_over)
end

---@param ms integer
function Scheduler:sleep(ms) self.poller:sleep(ms) end

--- Yields until the loop has polled for I/O. The first two checks may come before that.
function Scheduler:yield()
  local checks = 0
  self:await(function()
    checks = checks + 1
    if checks < 3 then self:notify() end
    return checks >= 3, 0
  end)
end

--- Makes every waiter check again, as it must after something was closed.
function Scheduler:notify() self.poller:notify() end

--- See pace.lua. Returns nil if this scheduler never yields.
---@param admits_io any
---@return fun(bytes: integer)?
function Scheduler:pacer(admits_io)
  return self ~= Scheduler.blocking and new_pacer(self, admits_io) or nil
end

return Scheduler
