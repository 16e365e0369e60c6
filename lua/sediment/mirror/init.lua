-- sediment.mirror: keeps a topic of one store current in another. docs/mirroring.md describes it.
local Connections = require "sediment.mirror.engine.connections"
local Engine = require "sediment.mirror.engine"
local Scheduler = require "sediment.scheduler"
local Worker = require "sediment.mirror.engine.worker"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local mirror_status = require "sediment.admin.monitoring.mirror_status"
local new_open = require "sediment.api.open"
local opened = require "sediment.api.opened"
local options = require "sediment.mirror.options"
local service = require "sediment.scheduler.service"

local Mirror = service.class "mirror"

local function is_orphaned(settings, handles)
  for _, store in pairs(handles) do
    if store.closed then return true end
    if store.plain and core.life(store.plain).closed then return true end
  end
  return Connections.is_orphaned(settings)
end

local function writes(self, store, topic)
  if self.is_closed or topic ~= self.settings.target_topic then return false end
  return core.real_path((opened.find(store) or core.life(store)).path) == self.settings.target.path
end

function Mirror:__tostring() return ("sediment.mirror (%s)"):format(self.settings.topic) end

local function new(given, host_scheduler)
  local settings, runtime = options.take(given, host_scheduler)
  local scheduler = runtime.scheduler
  for _, side in ipairs { settings.source, settings.target } do
    if address.is_cluster(side.path) then
      -- Without the module, `open` says what to install.
      if not pcall(require, "sediment.kafka.core") then return new_open()(side.path) end
      require("sediment.kafka.backend").check(side.path, side.options)
    end
  end
  local engine, message, code ---@type any, string?, string?
  if runtime.is_threaded then
    engine, message, code = errors.catch(Worker.start, settings, scheduler)
  else
    engine = Engine.new(settings, scheduler)
  end
  if not engine then return nil, message, code end
  local stats = {
    state = "standby", records = 0, errors = 0, lost = 0, rejected = 0, warnings = {},
  }
  local self = setmetatable({
    settings = settings, engine = engine, name = settings.name,
    label = ("mirror '%s' of %s"):format(settings.name, settings.topic),
    scheduler = scheduler or Scheduler.blocking, owns_scheduler = runtime.is_owned,
    is_orphaned = function() return is_orphaned(settings, runtime.handles) end,
  }, Mirror)
  if runtime.is_threaded then engine.is_over = function() return service.is_over(self) end end
  if address.is_cluster(settings.source.path) then mirror_status.started[self] = writes end
  return service.start(self, stats)
end

--- Returns the function `mirror` of a module, whose mirrors all use `scheduler` if it is given.
---@param scheduler? sediment.scheduler
---@return function
return function(scheduler)
  return function(given) return check.relay_function("mirror", pcall(new, given, scheduler)) end
end
