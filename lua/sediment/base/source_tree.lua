-- Finds the directory of the library's Lua files, and has the C module keep their text.
local core = require "sediment.core"

local searchpath, loadfile = package.searchpath, loadfile

---@class sediment.source_tree
---@field has table<string, integer> the modules; none unless `require` would find them all there
---@field compile fun(name: string): function

local function has_directory(path)
  local file = io.open(path .. ".")
  return file and file:close()
end

local function has_any(template, names)
  for name in pairs(names) do
    if searchpath(name, template) then return true end
  end
  return false
end

-- A patch can lie earlier on the path.
local function is_overridden(anchor, directory, names)
  for template in package.path:gmatch "[^;]+" do
    local other = template:match "^[^?]*" .. "sediment/"
    if searchpath(anchor, template) then return false end
    local is_other_tree = other ~= directory and has_directory(other)
    if is_other_tree and has_any(template, names) then return true end
  end
end

local function new_compiler(sources, has, directory, suffix)
  local path = package.path
  return function(name)
    return core.load_source(sources, has[name], directory, suffix)
      -- The text is gone in the last finalizers of a Lua state.
      or assert(loadfile(assert(searchpath(name, path))))
  end
end

-- A search of the host's own may take another installation, or trace the modules for a bundle.
local function has_standard_search()
  local searchers = rawget(package, "searchers") or rawget(package, "loaders")
  local search = searchers and searchers[2]
  return type(search) == "function" and debug.getinfo(search, "S").what == "C"
end

---@param anchor string a module of the library
---@param source string its chunk name, which stripped bytecode lacks
---@return sediment.source_tree
return function(anchor, source)
  local found = searchpath and searchpath(anchor, package.path) or ""
  local directory, suffix = found:match "^(.*sediment/)base/[%a_]+([^/]*)$"
  local is_loaded_from_there = source == "@" .. found or not source:find "^@"
  local sources, has
  if directory and is_loaded_from_there and has_standard_search() then
    sources, has = core.open_sources(directory, suffix)
  end
  if not sources or is_overridden(anchor, directory, has) then has = {} end
  return { has = has, compile = new_compiler(sources, has, directory, suffix) }
end
