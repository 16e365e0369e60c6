-- Loads parts of the library on first use. Compiling all of it takes several times as long as
-- opening a store.
local lazy = {}

local path = package.path

-- A later load would fail after a change of directory, and nginx's workers run as another user.
local eager = rawget(_G, "ngx") ~= nil or not debug.getinfo(1, "S").source:find "^@/"

-- LuaJIT leaves a placeholder for a module that failed to load, and would never retry it.
local function forget_failures()
  for name, module in pairs(package.loaded) do
    local failed = type(module) == "userdata" or type(module) == "number"
    if failed and tostring(name):find "^sediment%." then package.loaded[name] = nil end
  end
end

local function load(name)
  local current = package.path
  package.path = path
  local ok, module = pcall(require, name)
  package.path = current
  if ok then return module end
  forget_failures()
  error(module, 0)
end

--- Returns a function that stands for one of a module. It forwards by a tail call, which keeps the
--- positions in error messages.
---@param name string the module
---@param field? string|fun(module: any): function without it, the module is the function
---@return function
function lazy.func(name, field)
  local function resolve()
    local module = load(name)
    if type(field) == "function" then return field(module) end
    return field and module[field] or module
  end
  if eager then return resolve() end
  local target
  return function(...)
    target = target or resolve()
    return target(...)
  end
end

return lazy
