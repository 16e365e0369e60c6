-- Finds the directory of the library's Lua files, and has the C module keep their text.
local core = require "sediment.core"

local searchpath, loadfile = package.searchpath, loadfile

---@class sediment.source_tree
---@field has table<string, true> the modules; none unless `require` would find them all there
---@field compile fun(name: string): function

local function has_directory(path)
  local file = io.open(path .. ".")
  return file and file:close()
end

-- A patch can lie earlier on the path.
local function is_overridden(anchor, directory, names)
  for template in package.path:gmatch "[^;]+" do
    local other = template:match "^[^?]*" .. "sediment/"
    if searchpath(anchor, template) then return false end
    for name in pairs(other ~= directory and has_directory(other) and names or {}) do
      if searchpath(name, template) then return true end
    end
  end
end

local function new_compiler(sources, directory, suffix)
  local path = package.path
  return function(name)
    local file = name:sub(#"sediment." + 1):gsub("%.", "/")
    local index = file .. "/init"
    return core.compile_source(sources, file, "@" .. directory .. file .. suffix)
      or core.compile_source(sources, index, "@" .. directory .. index .. suffix)
      -- The text is gone in the last finalizers of a Lua state.
      or assert(loadfile(assert(searchpath(name, path))))
  end
end

---@param anchor string a module of the library
---@param source string its chunk name, which stripped bytecode lacks
---@return sediment.source_tree
return function(anchor, source)
  local found = searchpath and searchpath(anchor, package.path) or ""
  local directory, suffix = found:match "^(.*sediment/)base/[%a_]+([^/]*)$"
  -- A search of the host's own may take another installation, or trace the modules for a bundle.
  local search = (rawget(package, "searchers") or rawget(package, "loaders") or {})[2]
  local is_ours = directory and (source == "@" .. found or not source:find "^@")
    and type(search) == "function" and debug.getinfo(search, "S").what == "C"
  local sources, names
  if is_ours then sources, names = core.read_sources(directory, suffix) end
  local has = {}
  for _, file in ipairs(names or {}) do
    has["sediment." .. file:gsub("/init$", ""):gsub("/", ".")] = true
  end
  if not sources or is_overridden(anchor, directory, has) then has = {} end
  return { has = has, compile = new_compiler(sources, directory, suffix) }
end
