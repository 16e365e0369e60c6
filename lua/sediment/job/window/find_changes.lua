-- core.find_changes. LuaJIT compiles these loops into a fraction of what its C API costs.
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

if not compiled.ffi then return core.find_changes end

local next, rawequal, rawget, type = next, rawequal, rawget, type

local function add(changes, length, node, key, value)
  changes[length + 1], changes[length + 2], changes[length + 3] = node, key, value
  return length + 3
end

---@param nodes table<table, sediment.window.node>
---@param changes any[]
---@param t table
---@param node sediment.window.node
---@param from? integer
---@return integer length
local function find_changes(nodes, changes, t, node, from)
  local length, members, missing = from or 0, node[1], node[2]
  if not rawequal(getmetatable(t), node[3]) then length = add(changes, length, node) end
  for key, value in next, t do
    local old = members[key]
    if old ~= nil then missing = missing - 1 end
    if not rawequal(value, old) then
      length = add(changes, length, node, key, value)
    elseif type(value) == "table" then
      length = find_changes(nodes, changes, value, nodes[value], length)
    end
  end
  if missing == 0 then return length end
  for key in next, members do
    if rawget(t, key) == nil then length = add(changes, length, node, key) end
  end
  return length
end

return find_changes
