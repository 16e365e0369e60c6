-- Compiles modules on first use. Their text is secured now (csrc/lua/sources.c), because a host may
-- enter a chroot later, and because an upgrade must not mix two versions in a running process.
local core = require "sediment.core"

local lazy = {}

local require, preload, loaded = require, package.preload, package.loaded
local setfenv, getinfo, globals = rawget(_G, "setfenv"), debug.getinfo, _G

-- A host may hide these from its scripts after it has loaded its libraries.
local HIDDEN = { "require", "package", "debug", "io", "os", "jit" }
local original = {}
for i, name in ipairs(HIDDEN) do original[i] = rawget(globals, name) end

local function swap_globals(values)
  local before = {}
  for i, name in ipairs(HIDDEN) do before[i] = rawget(globals, name) end
  for i, name in ipairs(HIDDEN) do rawset(globals, name, values[i]) end
  return before
end

local found = package.searchpath and package.searchpath("sediment.base.lazy", package.path)
local directory, suffix = (found or ""):match "^(.*sediment/)base/lazy([^/]*)$"
local sources, paths
if directory then sources, paths = core.read_sources(directory, suffix) end

local function run(name)
  local path = name:sub(#"sediment." + 1):gsub("%.", "/")
  local chunk = core.compile_source(sources, path, "@" .. directory .. path .. suffix)
  if not chunk then
    path = path .. "/init"
    chunk = core.compile_source(sources, path, "@" .. directory .. path .. suffix)
  end
  -- The text is gone in the last finalizers of a Lua state.
  chunk = chunk or assert(loadfile(assert(package.searchpath(name, package.path))))
  if setfenv then setfenv(chunk, globals) end -- nginx gives a request globals of its own.
  local module = chunk(name)
  preload[name] = nil
  return module
end

local function loader(name)
  local before = swap_globals(original)
  local ok, result = pcall(run, name)
  for i = 1, #HIDDEN do rawset(globals, HIDDEN[i], before[i]) end
  if ok then return result end
  loaded[name] = nil -- LuaJIT would never try again, even if memory was only short.
  error(result, 0)
end

-- A program that reloads its modules leaves the loader of the previous copy of this file.
local function is_free(entry)
  return type(entry) ~= "function" or getinfo(entry, "S").source:find "sediment/base/lazy" ~= nil
end

for _, path in ipairs(paths or {}) do
  local name = "sediment." .. path:gsub("/init$", ""):gsub("/", ".")
  if not loaded[name] and is_free(preload[name]) then preload[name] = loader end
end

--- Returns a stand-in for a module, which loads it when it is first indexed or called. If the
--- text could not be read, as in a bundle, this returns the module itself.
---@param name string
---@return any
function lazy.require(name)
  if loaded[name] or not sources then return (require(name)) end
  local meta = {}
  local function load()
    local module = require(name)
    if type(module) == "table" then meta.__index, meta.__newindex = module, module end
    function meta.__call(_, ...) return module(...) end
    return module
  end
  function meta.__index(_, key) return load()[key] end
  function meta.__newindex(_, key, value) load()[key] = value end
  function meta.__call(_, ...) return load()(...) end
  return setmetatable({}, meta)
end

--- Returns a function that calls the one that `build` returns. The first call builds it.
---@param build fun(): function
---@return function
function lazy.build(build)
  local built
  return function(...)
    built = built or build()
    return built(...)
  end
end

--- Returns a function that calls a stand-in's function `field`, or else the module itself.
---@param module any
---@param field? string
---@return function
function lazy.call(module, field)
  return lazy.build(function() return field and module[field] or module end)
end

return lazy
