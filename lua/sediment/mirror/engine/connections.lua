-- The stores of a mirror, and the locks that let one process of a machine run it.
local Scheduler = require "sediment.scheduler"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local guard = require "sediment.scheduler.guard"
local mirror_status = require "sediment.admin.monitoring.mirror_status"
local new_open = require "sediment.api.open"
local tasks = require "sediment.scheduler.tasks"

local must, plain_open = errors.must, new_open()

local ROLES = { "source", "target" }
local TIMEOUT_MS, TRANSFER_MS, LONGEST_MS = 10000, 30000, 240000
-- The transaction of a machine that has failed hides later records from readers until it times out.
-- A commit ends the lingering, so a long one only makes the batches full.
local CLIENT_DEFAULTS = {
  ["transaction.timeout.ms"] = 30000, ["session.timeout.ms"] = 6000, ["linger.ms"] = 100,
  ["reconnect.backoff.max.ms"] = 1000, ["queued.max.messages.kbytes"] = 16384,
}

---@class sediment.mirror.engine.connections
---@field settings sediment.mirror.settings
---@field scheduler sediment.scheduler
---@field stores table<"source"|"target"|"state", any>
---@field locks table<"source"|"target"|"state", any>
---@field is_source_readonly? boolean
---@field extended_ms? integer replaces the default timeouts of new clients
---@field batch_size? integer
local Connections = {}
Connections.__index = Connections

---@param settings sediment.mirror.settings
---@param scheduler sediment.scheduler
---@return sediment.mirror.engine.connections
function Connections.new(settings, scheduler)
  return setmetatable({
    settings = settings, scheduler = scheduler, stores = {}, locks = {},
    is_source_readonly = settings.source.options.readonly,
  }, Connections)
end

local function is_cluster(self, role) return address.is_cluster(self.settings[role].path) end

-- ---- opening ----

local function client_settings(self, role, given)
  local client = {}
  for name, value in pairs(CLIENT_DEFAULTS) do client[name] = value end
  if self.extended_ms and not given.timeout_ms then
    client["socket.timeout.ms"] = self.extended_ms
    client["transaction.timeout.ms"] = self.extended_ms
  end
  for name, value in pairs(given.options or {}) do client[name] = value end
  client["group.protocol"] = nil -- Only the classic one allows a short session.
  if role == "source" then return client end

  if self.batch_size then client["batch.size"] = self.batch_size end
  local has_codec = client["compression.codec"] or client["compression.type"]
  if not has_codec then client["compression.codec"] = self.settings.codec end
  return client
end

local function open_cluster(self, role)
  local side = self.settings[role]
  local given, open = side.options, side.open or plain_open
  local store = must(open(side.path, {
    options = client_settings(self, role, given),
    timeout_ms = given.timeout_ms or self.extended_ms or TIMEOUT_MS,
    readonly = role == "source" or given.readonly,
  }))
  if not given.timeout_ms then require("sediment.kafka.core").allow_transfers(store) end
  return store
end

-- Returns what `open` does.
local function open_directory(self, path, options)
  if self.scheduler == Scheduler.blocking then return plain_open(path, options) end
  tasks.open_ahead(self.scheduler, self, path, options)
  local handle, message, code = new_open(self.scheduler)(path, options)
  tasks.end_open(self)
  return handle and guard.target_of(handle).plain, message, code
end

local function open_local(self, role)
  local side = self.settings[role]
  local options = check.copy_with(side.options, "create", role == "target" and side.options.create)
  local store, message, code = open_directory(self, side.path, options)
  if code ~= "readonly" or role == "target" then return must(store, message, code) end
  self.is_source_readonly, options.readonly = true, true
  return must(open_directory(self, side.path, options))
end

---@param role "source"|"target"
---@return any
function Connections:store(role)
  if not self.stores[role] then
    local open = is_cluster(self, role) and open_cluster or open_local
    self.stores[role] = self.settings[role].store or open(self, role)
  end
  return self.stores[role]
end

--- Whether the program has closed a store of its own that the mirror uses.
---@param settings sediment.mirror.settings
---@return boolean
function Connections.is_orphaned(settings)
  for _, role in ipairs(ROLES) do
    local store = settings[role].store
    if store and core.life(store).closed then return true end
  end
  return false
end

--- Returns the local store that has the mirror's status, and its role, if there is one.
---@return any, ("source"|"target")?
function Connections:status_store()
  if not is_cluster(self, "source") then
    local store = self:store "source"
    if not self.is_source_readonly then return store, "source" end
  end
  if not is_cluster(self, "target") then return self:store "target", "target" end
end

-- ---- locks ----

local function try_lock(self, role, store, name)
  if self.locks[role] then return true end
  self.locks[role] = errors.unless("busy", core.checkpoint_open, store, name)
  return self.locks[role] ~= nil
end

local function target_lock_name(settings)
  return mirror_status.target_lock(settings.target_topic, settings.source_id)
end

--- Returns false while another process of this machine runs the mirror.
---@return boolean
function Connections:try_lock()
  local settings = self.settings
  local store, role = self:status_store()
  if role == "source" then
    return try_lock(self, role, store, "\0mirror of " .. settings.topic .. "/" .. settings.name)
  end
  if role == "target" then return try_lock(self, role, store, target_lock_name(settings)) end
  if not settings.state_dir then return true end

  self.stores.state = self.stores.state
    or must(plain_open(settings.state_dir, { background = false }))
  local name = target_lock_name(settings) .. " " .. settings.target.path
  return try_lock(self, "state", self.stores.state, name)
end

--- Returns the target's store. A local one has a lock, where a cluster has a transactional id.
---@return any
function Connections:locked_target()
  local store = self:store "target"
  if is_cluster(self, "target") then return store end
  if not try_lock(self, "target", store, target_lock_name(self.settings)) then
    errors.fail("busy", "another mirror with the same source id writes to topic '%s'",
      self.settings.target_topic)
  end
  return store
end

-- ---- failures and closing ----

--- A transfer that times out starts again from its first byte, so on a link that others use too it
--- needs more time.
function Connections:extend_timeouts()
  self.extended_ms = math.min(2 * (self.extended_ms or TRANSFER_MS), LONGEST_MS)
end

--- Call once a transfer was fast again.
function Connections:reset_timeouts() self.extended_ms = nil end

local function close(self, role)
  local store, side = self.stores[role], self.settings[role]
  self.stores[role] = nil
  local belongs_to_program = side and store == side.store
  if store and not belongs_to_program then pcall(store.close, store) end
end

--- Closes the clusters' clients. A new producer knows nothing of a failed transaction.
function Connections:disconnect()
  for _, role in ipairs(ROLES) do
    if is_cluster(self, role) then close(self, role) end
  end
end

function Connections:close()
  self:disconnect()
  for _, lock in pairs(self.locks) do lock:close() end
  self.locks = {}
  for _, role in ipairs { "source", "target", "state" } do close(self, role) end
end

return Connections
