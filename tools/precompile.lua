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

-- The search is the usual one, so a wrong package.path still fails. A module that a spec has put
-- into package.preload comes first.
print(([[
local searchers = package.searchers or package.loaders
local search, getinfo = searchers[1], debug.getinfo
searchers[1] = function(name)
  local given = package.preload[name]
  if given and not getinfo(given, "S").source:find "sediment/base/lazy" then return search(name) end
  local path = package.searchpath and package.searchpath(name, package.path)
  local chunk = path and loadfile(%q .. _VERSION .. path:gsub("/", ":"))
  if chunk then return chunk, path end
  return search(name)
end]]):format(directory))
