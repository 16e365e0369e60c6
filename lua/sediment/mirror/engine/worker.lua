-- Runs a mirror's engine on a worker thread, so that a cluster never blocks the event loop.
local Engine = require "sediment.mirror.engine"
local errors = require "sediment.base.errors"

local must = errors.must

-- How long a mirror that is closed may take to end its transaction and write its status.
local CLOSE_MS = 3000

---@class sediment.mirror.engine.worker
---@field kafka table
---@field agent any
---@field scheduler sediment.scheduler
---@field is_over fun(): boolean set by its mirror
local Worker = {}
Worker.__index = Worker

local engine ---@type sediment.mirror.engine on the thread

--- What the thread does for each request.
---@param method "start"|"step"|"close"
---@param argument any
---@return sediment.mirror.step?
function Worker.serve(method, argument)
  if method ~= "start" then return engine[method](engine, argument) end
  engine = Engine.new(argument)
end

--- Returns an object with the engine's methods, which yield.
---@param settings sediment.mirror.settings
---@param scheduler sediment.scheduler
---@return sediment.mirror.engine.worker
function Worker.start(settings, scheduler)
  local kafka = require "sediment.kafka.core"
  local agent = must(kafka.agent(package.path, package.cpath, scheduler.poller:open()))
  must(kafka.ask(agent, nil, "mirror", "start", settings))
  return setmetatable({ kafka = kafka, agent = agent, scheduler = scheduler }, Worker)
end

-- Returns nil if it has stopped waiting.
local function ask(self, timeout_ms, ...)
  local kafka, scheduler = self.kafka, self.scheduler
  local ticket = must(kafka.ask(self.agent, nil, "mirror", ...))
  scheduler:await(function(arm)
    arm()
    if kafka.answered(ticket) then return true end
    return not timeout_ms and self.is_over()
  end, timeout_ms)
  if not kafka.answered(ticket) then return nil end
  local ok, result = kafka.answer(ticket)
  if not ok then error(result, 0) end
  return result
end

---@param is_awaited? boolean
---@return sediment.mirror.step?
function Worker:step(is_awaited) return ask(self, nil, "step", is_awaited) end

--- A thread that still waits for the cluster is interrupted, and ends soon after.
---@return sediment.mirror.step?
function Worker:close()
  local ok, result = pcall(ask, self, CLOSE_MS, "close")
  self.kafka.stop(self.agent, 0)
  return ok and result or nil
end

return Worker
