-- With lua_code_cache off, each request has a Lua VM of its own. nginx closes it when the request
-- and all timers of that VM have ended, so background work must end with the requests that use it.
local ffi = require "ffi"

local vm = {}

-- nginx has no Lua call for this. Its C API returns the worker's VM for an ngx_conf_t, of which it
-- reads only `ctx`. The declarations are leading fields that nginx's module ABI fixes.
local DECLARATIONS = [[
  typedef struct { void *skipped[7], *ctx; } sediment_conf;
  extern struct { void **conf_ctx; } *sediment_cycle __asm__("ngx_cycle");
  extern struct { uintptr_t ctx_index, index; } sediment_module __asm__("ngx_SUBSYSTEM_module");
  void *sediment_worker_vm(sediment_conf *) __asm__("ngx_SUBSYSTEM_lua_get_global_state");
  const void *sediment_topointer(void *, int) __asm__("lua_topointer");
]]
local REGISTRY_INDEX = -10000

local function differs_from_worker_vm()
  ffi.cdef((DECLARATIONS:gsub("SUBSYSTEM", ngx.config.subsystem)))
  local C = ffi.C --[[@as any]]
  local context = C.sediment_cycle.conf_ctx[C.sediment_module.index]
  local conf = ffi.new("sediment_conf", { ctx = context })
  local registry = C.sediment_topointer(C.sediment_worker_vm(conf), REGISTRY_INDEX)
  return tonumber(ffi.cast("uintptr_t", registry)) ~= tonumber(("%p"):format(debug.getregistry()))
end

local is_temporary

--- Whether this VM was created for one request.
---@return boolean
function vm.is_temporary()
  -- During a reload, ngx_cycle is still the previous configuration.
  if is_temporary == nil and ngx.get_phase() ~= "init" then
    local ok, differs = pcall(differs_from_worker_vm)
    is_temporary = ok and differs
  end
  return is_temporary == true
end

local users = {}

--- Counts the current request or timer as a user of the background work.
function vm.use() users[ngx.ctx] = true end

--- nginx keeps each ngx.ctx in a registry table until its request or timer ends.
---@return boolean
function vm.has_users()
  for _, context in pairs(debug.getregistry().ngx_lua_ctx_tables) do
    if users[context] then return true end
  end
  users = {}
  return false
end

return vm
