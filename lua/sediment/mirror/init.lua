-- sediment.mirror: keeps a topic of one store current in another. docs/mirroring.md describes it.
-- Under a scheduler a coroutine runs the engine's steps; otherwise the methods `run` and `wait` do.
local Connections = require "sediment.mirror.connections"
local Engine = require "sediment.mirror.engine"
local Scheduler = require "sediment.scheduler"
local Worker = require "sediment.mirror.worker"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local new_open = require "sediment.api.open"
local options = require "sediment.mirror.options"

---@class sediment.mirror
---@field package job sediment.mirror.job
---@field package engine any an engine, or its worker
---@field package scheduler sediment.scheduler
---@field package last sediment.mirror.step
---@field package stores table[] the handles that it was given, with which it ends
---@field package goal integer the pass that a caller waits for
---@field package is_running? boolean in the background
---@field package is_closed? boolean
---@field package owns_scheduler boolean
---@field package due_ms number of the next step
local Mirror = { __name = "sediment.mirror" }
Mirror.__index = Mirror

local SLICE_MS = 100

local function note(self, step)
  if not step then return end
  local is_news = self.last.completed < self.goal or step.stats.state ~= self.last.stats.state
  self.last, self.due_ms = step, core.monotonic_ms() + step.delay_ms
  for _, notice in ipairs(step.notices) do
    local job = self.job
    self.scheduler:log(("sediment: mirror '%s' of %s: %s"):format(job.name, job.topic, notice))
  end
  if is_news then self.scheduler:notify() end
end

local function is_orphaned(self)
  for _, store in pairs(self.stores) do
    if store.closed or store.plain and core.life(store.plain).closed then return true end
  end
  return Connections.is_orphaned(self.job)
end

-- Without a scheduler, nothing runs that could notice it earlier.
local function close_if_orphaned(self)
  if self.scheduler == Scheduler.blocking and is_orphaned(self) then self:close() end
end

local function is_over(self)
  return self.is_closed or self.scheduler:stopping() or is_orphaned(self)
end

local function run_steps(self)
  while not is_over(self) do
    note(self, self.engine:step(self.last.completed < self.goal))
    self.scheduler:await(function(arm)
      arm()
      return is_over(self)
    end, math.max(1, self.last.delay_ms))
  end
end

local function run_in_background(self)
  local ok, raised = pcall(run_steps, self)
  note(self, self.engine:close())
  local stats = self.last.stats
  if not ok then stats.state, stats.error, stats.code = "failed", tostring(raised), "io" end
  if stats.state ~= "failed" then stats.state = "stopped" end
  self.is_running = false
  self.scheduler:notify()
  if self.owns_scheduler then self.scheduler.poller:close() end
  if not ok then error(raised, 0) end
end

-- Returns true once `is_done` does, false after the timeout, or the mirror's failure.
local function wait_until(self, method, is_done, timeout_ms)
  close_if_orphaned(self)
  local until_ms = core.monotonic_ms() + (timeout_ms or math.huge)
  local function has_ended()
    local state = self.last.stats.state
    return is_done() or state == "failed" or state == "stopped" or self.is_closed
  end
  if self.scheduler ~= Scheduler.blocking then
    if self.scheduler:mode(method, "wait", 3) ~= "yield" then
      error(method .. ": the mirror runs in the background, so call this where it can yield", 3)
    end
    self.scheduler:await(function(arm) return arm() or has_ended() end, timeout_ms)
  end
  while self.scheduler == Scheduler.blocking and not has_ended() do
    if core.monotonic_ms() >= self.due_ms then
      note(self, self.engine:step(self.last.completed < self.goal))
    end
    local now = core.monotonic_ms()
    if now >= until_ms then break end
    if now < self.due_ms and not has_ended() then
      core.sleep_ms(math.min(self.due_ms, until_ms, now + SLICE_MS) - now)
    end
  end
  local stats = self.last.stats
  if is_done() then return true end
  if stats.state == "failed" then return nil, stats.error, stats.code end
  if has_ended() then return nil, "the mirror was closed", "closed" end
  return false
end

--- Waits until the target has all that the source has now.
---@param timeout_ms? integer
---@return true?, string?, string?
function Mirror:wait(timeout_ms)
  check.receiver(self, Mirror, "wait", 2)
  check.timeout("wait", 1, timeout_ms, 2)
  -- A step that is under way may have begun another pass.
  local goal = self.last.passes + (self.is_running and 2 or 1)
  self.goal = goal
  local function is_done() return self.last.completed >= goal end
  local done, message, code = wait_until(self, "wait", is_done, timeout_ms)
  if done ~= false then return done, message, code end
  local stats = self.last.stats
  local why = stats.error or stats.state == "standby" and "another process runs the mirror"
  return nil, "the mirror has not caught up" .. (why and ": " .. why or ""), "timeout"
end

--- Mirrors until the timeout, or until the mirror is closed or fails.
---@param timeout_ms? integer
---@return true?, string?, string?
function Mirror:run(timeout_ms)
  check.receiver(self, Mirror, "run", 2)
  check.timeout("run", 1, timeout_ms, 2)
  local done, message, code = wait_until(self, "run", function() return false end, timeout_ms)
  if done == false or code == "closed" then return true end
  return nil, message, code
end

---@return sediment.mirror_stats
function Mirror:stats()
  check.receiver(self, Mirror, "stats", 2)
  close_if_orphaned(self)
  return check.copy_with(self.last.stats, "name", self.job.name)
end

--- Stops the mirror. Where the caller can yield, it returns once another mirror can take over.
---@return true
function Mirror:close()
  check.receiver(self, Mirror, "close", 2)
  local was_closed = self.is_closed
  self.is_closed, self.engine.is_stopping = true, true
  self.scheduler:notify()
  if self.scheduler == Scheduler.blocking then
    if not was_closed then note(self, self.engine:close()) end
  elseif self.is_running and self.scheduler:can_yield() then
    self.scheduler:await(function(arm) return arm() or not self.is_running end)
  end
  return true
end

Mirror.__close = Mirror.close

function Mirror:__tostring() return ("sediment.mirror (%s)"):format(self.job.topic) end

local function new(given, host_scheduler)
  local job, runtime = options.take(given, host_scheduler)
  local scheduler = runtime.scheduler
  for _, side in ipairs { job.source, job.target } do
    if address.is_cluster(side.path) then
      -- Without the module, `open` says what to install.
      if not pcall(require, "sediment.kafka.core") then return new_open()(side.path) end
      require("sediment.kafka.backend").check(side.path, side.options)
    end
  end
  local engine, message, code ---@type any, string?, string?
  if runtime.is_threaded then
    engine, message, code = Worker.start(job, scheduler --[[@as sediment.scheduler]])
  else
    engine = Engine.new(job, scheduler)
  end
  if not engine then return nil, message, code end
  local stats = { state = "standby", records = 0, errors = 0, lost = 0, rejected = 0 }
  stats.warnings = {}
  local self = setmetatable({
    job = job, engine = engine, scheduler = scheduler or Scheduler.blocking, goal = 0,
    due_ms = 0,
    stores = runtime.handles, owns_scheduler = runtime.is_owned, is_running = scheduler ~= nil,
    last = { stats = stats, passes = 0, completed = 0, delay_ms = 0 },
  }, Mirror)
  if runtime.is_threaded then engine.is_over = function() return is_over(self) end end
  if scheduler and not scheduler:spawn(run_in_background, self) then
    return nil, "mirror: the scheduler cannot start background work here", "unsupported"
  end
  return self
end

--- Returns the function `mirror` of a module, whose mirrors all use `scheduler` if it is given.
---@param scheduler? sediment.scheduler
---@return function
return function(scheduler)
  return function(given) return check.relay_function("mirror", pcall(new, given, scheduler)) end
end
