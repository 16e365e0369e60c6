-- Compiles the Lua files named on standard input, and prints a LUA_INIT that loads the results.
-- The specs start the command thousands of times, and parsing is most of each start.
--     find "$PWD/lua" -name '*.lua' | lua tools/precompile.lua DIRECTORY
local directory = arg[1] .. "/"

for path in io.lines() do
  local chunk = loadfile(path)
  if chunk then
    local file = assert(io.open(directory .. _VERSION .. path:gsub("/", ":"), "wb"))
    assert(file:write(string.dump(chunk)) and file:close())
  end
end

-- The search is the usual one, so a wrong package.path still fails. The library loads its modules
-- at once unless Lua's own search for files is in place, so this wraps the other two.
print(([[
local searchers = package.searchers or package.loaders
local search, search_c = searchers[1], searchers[3]
local function compiled(path) return loadfile(%q .. _VERSION .. path:gsub("/", ":")) end
searchers[3] = function(name)
  local open, file = search_c(name)
  if name ~= "sediment.core" or type(open) ~= "function" then return open, file end
  return function(...)
    local core = open(...)
    local compile = core.compile_source
    function core.compile_source(sources, module, chunk_name)
      return compiled(chunk_name:sub(2)) or compile(sources, module, chunk_name)
    end
    return core
  end, file
end
searchers[1] = function(name)
  local path = not package.preload[name] and package.searchpath
    and package.searchpath(name, package.path)
  local chunk = path and compiled(path)
  if chunk then return chunk, path end
  return search(name)
end]]):format(directory))
