-- Finds out whether a fold has kept a reference to its value, which later folds must then not edit.
-- A function can store one only in what it reaches through its upvalues and the globals it names.
local find, getfenv, type = string.find, rawget(_G, "getfenv"), type
local getmetatable, getupvalue = debug.getmetatable, debug.getupvalue

local HOLDS_REFERENCES = { table = true, ["function"] = true, thread = true }
local LIBRARIES = { [math] = true, [os] = true, [string] = true, [table] = true } -- They keep none.

---@class sediment.window.search
---@field [integer] any what it has yet to visit
---@field seen table<any, true>
---@field budget number how many more references it may follow

---@type table<function, string|false>
local dumps = setmetatable({}, { __mode = "k" })

local function push(search, item)
  search.budget = search.budget - 1
  if not HOLDS_REFERENCES[type(item)] or LIBRARIES[item] or search.seen[item] then return end
  search[#search + 1], search.seen[item] = item, true
end

-- A dump has the name of each global that the function uses, whatever the version of Lua.
local function push_globals(search, f, globals)
  if dumps[f] == nil then dumps[f] = debug.getinfo(f, "S").what ~= "C" and string.dump(f, true) end
  local dump = dumps[f]
  while dump and type(globals) == "table" and search.budget >= 0 do
    for name, item in next, globals do
      search.budget = search.budget - 1
      if type(name) == "string" and find(dump, name, 1, true) then push(search, item) end
    end
    local meta = getmetatable(globals)
    globals, search.budget = meta and rawget(meta, "__index"), search.budget - 1
  end
end

local function visit_function(search, f)
  if f == require then return push(search, package.loaded) end
  if getfenv then push_globals(search, f, getfenv(f)) end
  for index = 1, 255 do
    local name, item = getupvalue(f, index)
    if not name then return end
    if name == "_ENV" then push_globals(search, f, item) else push(search, item) end
  end
end

local function visit_table(search, t)
  push(search, getmetatable(t))
  for key, item in next, t do
    push(search, key)
    push(search, item)
    if search.budget < 0 then return end
  end
end

--- Returns true if `fold` reaches one of the tables, or more than can be searched.
---@param fold function
---@param record table it is skipped, because record_edits.lua rejects any change of it
---@param tables table<table, any> as keys
---@param budget number
---@return boolean
return function(fold, record, tables, budget)
  ---@type sediment.window.search
  local search = { fold, seen = { [fold] = true, [record] = true }, budget = budget }
  while search[1] do
    local item = table.remove(search)
    if tables[item] or type(item) == "thread" then return true end
    if type(item) == "table" then visit_table(search, item) else visit_function(search, item) end
    if search.budget < 0 then return true end
  end
  return false
end
