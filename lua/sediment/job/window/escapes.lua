-- Finds out whether a fold has kept a reference to its value, which later folds must then not edit.
-- A function can store one only in what it reaches through its upvalues and the globals it names.
local find, getfenv, type = string.find, rawget(_G, "getfenv"), type
local getmetatable, getupvalue = debug.getmetatable, debug.getupvalue

-- Any other C function may keep its arguments where no search finds them, as ngx.timer.at does.
local SAFE_LIBRARIES = "bit cjson cjson.safe math os string table utf8"
local SAFE_FUNCTIONS = "assert error getmetatable ipairs next pairs pcall print rawequal " ..
  "rawget rawset select setmetatable tonumber tostring type unpack"

local is_safe = {}
for name in SAFE_FUNCTIONS:gmatch "%S+" do is_safe[rawget(_G, name) or false] = true end
for name in SAFE_LIBRARIES:gmatch "%S+" do
  local library = type(package.loaded[name]) == "table" and package.loaded[name] or {}
  is_safe[library] = true
  for _, member in next, library do
    if type(member) == "function" then is_safe[member] = true end
  end
end

-- In a dump, a short string follows its length plus a constant that depends on the interpreter.
local SHORT = 100
local LENGTH_BASE = string.dump(function() return "probe" end, true):match("(.)probe"):byte() - 5

---@class sediment.window.search
---@field [integer] table|function what it has yet to visit
---@field seen table<any, true>
---@field budget number how many more references it may follow

---@type table<function, string|false>
local dumps = setmetatable({}, { __mode = "k" })

-- Returns false for a C function.
local function dump_of(f)
  if dumps[f] == nil then dumps[f] = debug.getinfo(f, "S").what ~= "C" and string.dump(f, true) end
  return dumps[f]
end

local function has_constant(dump, name)
  if type(name) ~= "string" or not find(dump, name, 1, true) then return false end
  return #name > SHORT or find(dump, string.char(LENGTH_BASE + #name) .. name, 1, true)
end

local function push(search, item)
  search.budget = search.budget - 1
  if type(item) ~= "table" and type(item) ~= "function" then return end
  if is_safe[item] or search.seen[item] then return end
  search[#search + 1], search.seen[item] = item, true
end

-- The globals of a script, or of an nginx request, inherit from others.
local function push_globals(search, dump, globals)
  while type(globals) == "table" and search.budget >= 0 do
    for name, item in next, globals do
      search.budget = search.budget - 1
      if not is_safe[item] and has_constant(dump, name) then push(search, item) end
    end
    local meta = getmetatable(globals)
    globals, search.budget = meta and rawget(meta, "__index"), search.budget - 1
  end
end

local function visit_function(search, f)
  if getfenv then push_globals(search, dump_of(f), getfenv(f)) end
  for index = 1, 255 do
    local name, item = getupvalue(f, index)
    if not name then return end
    if name == "_ENV" then push_globals(search, dump_of(f), item) else push(search, item) end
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

--- Returns true if `fold` reaches one of the tables, or something that cannot be searched.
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
    if tables[item] or type(item) == "function" and not dump_of(item) then return true end
    if type(item) == "table" then visit_table(search, item) else visit_function(search, item) end
    if search.budget < 0 then return true end
  end
  return false
end
