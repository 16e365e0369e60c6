-- The stores of a mirror, and the locks that let one process of a machine run it.
local Scheduler = require "sediment.scheduler"
local Target = require "sediment.mirror.target"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local guard = require "sediment.scheduler.guard"
local new_open = require "sediment.api.open"
local tasks = require "sediment.scheduler.tasks"

local must, plain_open = errors.must, new_open()

local TIMEOUT_MS, TRANSFER_MS, LONGEST_MS = 10000, 30000, 240000
-- The transaction of a machine that has failed hides later records from readers until it times out.
-- A commit ends the lingering, so a long one only makes the batches full.
local SETTINGS = {
  ["transaction.timeout.ms"] = 30000, ["session.timeout.ms"] = 6000, ["linger.ms"] = 100,
  ["reconnect.backoff.max.ms"] = 1000, ["queued.max.messages.kbytes"] = 16384,
}

---@class sediment.mirror.side
---@field path string
---@field options table of sediment.open
---@field store? any a local store of the program, to use instead
---@field open? function replaces sediment.open

---@class sediment.mirror.engine.connections
---@field settings sediment.mirror.settings
---@field scheduler sediment.scheduler
---@field stores table<string, any> by role
---@field locks table<string, any>
---@field is_readonly? boolean the source is
---@field slow_ms? integer replaces the default limits of new clients
---@field batch_size? integer
local Connections = {}
Connections.__index = Connections

---@param settings sediment.mirror.settings
---@param scheduler sediment.scheduler
---@return sediment.mirror.engine.connections
function Connections.new(settings, scheduler)
  local self = { settings = settings, scheduler = scheduler, stores = {}, locks = {} }
  self.is_readonly = settings.source.options.readonly
  return setmetatable(self, Connections)
end

local function open_cluster(self, side, role)
  local given, client = side.options, {}
  for name, value in pairs(SETTINGS) do client[name] = value end
  for name, value in pairs(given.options or {}) do client[name] = value end
  if role == "target" and self.batch_size then client["batch.size"] = self.batch_size end
  if role == "target" and not (client["compression.codec"] or client["compression.type"]) then
    client["compression.codec"] = self.settings.codec
  end
  local slow_ms = not given.timeout_ms and self.slow_ms
  for _, name in ipairs(slow_ms and { "socket.timeout.ms", "transaction.timeout.ms" } or {}) do
    client[name] = (given.options or {})[name] or slow_ms
  end
  local options = { options = client, timeout_ms = given.timeout_ms or slow_ms or TIMEOUT_MS }
  options.readonly = role == "source" or given.readonly
  local store, message, code = (side.open or plain_open)(side.path, options)
  if store and not given.timeout_ms then require("sediment.kafka.core").allow_transfers(store) end
  return store, message, code
end

local function open_directory(self, path, options)
  if self.scheduler == Scheduler.blocking then return plain_open(path, options) end
  tasks.open_ahead(self.scheduler, self, path, options)
  local handle, message, code = new_open(self.scheduler)(path, options)
  tasks.end_open(self)
  return handle and guard.target_of(handle).plain, message, code
end

local function open_local(self, side, role)
  local options = check.copy_with(side.options, "create", role == "target" and side.options.create)
  local store, message, code = open_directory(self, side.path, options)
  if code ~= "readonly" or role == "target" then return store, message, code end
  self.is_readonly, options.readonly = true, true
  return open_directory(self, side.path, options)
end

---@param role "source"|"target"
---@return any
function Connections:store(role)
  local side = self.settings[role]
  local open = address.is_cluster(side.path) and open_cluster or open_local
  self.stores[role] = self.stores[role] or side.store or must(open(self, side, role))
  return self.stores[role]
end

--- Whether the program has closed a store of its own that the settings uses.
---@param settings sediment.mirror.settings
---@return boolean
function Connections.is_orphaned(settings)
  local source, target = settings.source.store, settings.target.store
  return source and core.life(source).closed or target and core.life(target).closed or false
end

--- Returns the local store that has the mirror's status, and its role, if there is one.
---@return any, ("source"|"target")?
function Connections:home()
  for _, role in ipairs { "source", "target" } do
    local store = not address.is_cluster(self.settings[role].path) and self:store(role)
    if store and not (role == "source" and self.is_readonly) then return store, role end
  end
end

local function lock(self, slot, store, name)
  local message, code
  if not self.locks[slot] then
    self.locks[slot], message, code = core.checkpoint_open(store, name)
  end
  return code ~= "busy" and must(self.locks[slot], message, code) ~= nil
end

local function target_lock(settings)
  return "\0mirror to " .. Target.key_of(settings.target_topic, settings.source_id)
end

--- Returns false while another process of this machine runs the mirror.
---@return boolean
function Connections:lead()
  local settings = self.settings
  local store, role = self:home()
  if role == "source" then
    return lock(self, role, store, "\0mirror of " .. settings.topic .. "/" .. settings.name)
  end
  if role then return lock(self, role, store, target_lock(settings)) end
  if not settings.state_dir then return true end
  self.stores.state = self.stores.state or must(plain_open(settings.state_dir, { background = false }))
  return lock(self, "state", self.stores.state, target_lock(settings) .. " " .. settings.target.path)
end

--- Returns the target's store. A local one has a lock, where a cluster has a transactional id.
---@return any
function Connections:target()
  local settings, store = self.settings, self:store "target"
  if address.is_cluster(settings.target.path) or lock(self, "target", store, target_lock(settings)) then
    return store
  end
  errors.fail("busy", "another mirror with the same source id writes to topic '%s'",
    settings.target_topic)
end

local function close(self, role)
  local store = self.stores[role]
  self.stores[role] = nil
  if store and store ~= (self.settings[role] or {}).store then pcall(store.close, store) end
end

--- A transfer that times out starts again from its first byte, so on a link that others use too it
--- needs more time. Call with false once one was fast again.
---@param needs_more boolean
function Connections:allow_time(needs_more)
  self.slow_ms = needs_more and math.min(2 * (self.slow_ms or TRANSFER_MS), LONGEST_MS) or nil
end

--- Closes the clusters' clients. A new producer knows nothing of a failed transaction.
function Connections:disconnect()
  for _, role in ipairs { "source", "target" } do
    if address.is_cluster(self.settings[role].path) then close(self, role) end
  end
end

function Connections:close()
  self:disconnect()
  for _, held in pairs(self.locks) do held:close() end
  self.locks = {}
  for _, role in ipairs { "source", "target", "state" } do close(self, role) end
end

return Connections
