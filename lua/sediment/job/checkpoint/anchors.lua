-- The tables that a script's `init` puts into its state. A checkpoint is loaded into them in place,
-- because the script may have kept them in locals. They are identified by their paths.
local anchors = {}

local NESTED_MAX = 1000 -- Each save repeats the paths, and `init` may load a lot of data.
local IS_NAME = { string = true, number = true, boolean = true }

---@alias sediment.checkpoint.path string|any[] a field of the state, or a list of keys

---@param level { table: table, path: any[] }[]
---@param seen table<table, true>
---@param limit number
---@return { table: table, path: any[] }[] children none if they exceed the limit
local function children_of(level, seen, limit)
  local children = {}
  for _, parent in ipairs(level) do
    for key, value in next, parent.table do
      if type(value) == "table" and IS_NAME[type(key)] and not seen[value] then
        if #children >= limit then return {} end
        local path = table.move(parent.path, 1, #parent.path, 1, {})
        seen[value], path[#path + 1] = true, key
        children[#children + 1] = { table = value, path = path }
      end
    end
  end
  return children
end

--- Takes whole levels, so that the choice does not depend on the order of iteration.
---@param state table
---@return table[] roots the state, then its anchors
---@return sediment.checkpoint.path[] paths of the anchors
function anchors.find(state)
  local roots, paths, seen = { state }, {}, { [state] = true }
  local level = children_of({ { table = state, path = {} } }, seen, math.huge)
  local limit = #level + NESTED_MAX
  while level[1] do
    for _, anchor in ipairs(level) do
      local path = anchor.path
      roots[#roots + 1] = anchor.table
      local is_field = #path == 1 and type(path[1]) == "string"
      paths[#paths + 1] = is_field and path[1] or path
    end
    level = children_of(level, seen, limit - #paths)
  end
  return roots, paths
end

---@param state any
---@param path any[]
---@return table? found
function anchors.at(state, path)
  for _, key in ipairs(path) do state = type(state) == "table" and rawget(state, key) end
  return type(state) == "table" and state or nil
end

--- Empties the state and the tables at the saved paths, and returns them as roots to fill.
---@param state table
---@param paths sediment.checkpoint.path[]
---@return table[]
function anchors.emptied(state, paths)
  local roots, used = { state }, { [state] = true }
  for i, path in ipairs(paths) do
    local found = anchors.at(state, type(path) == "table" and path or { path })
    if not found or used[found] then found = {} end
    roots[i + 1], used[found] = found, true
  end
  for _, root in ipairs(roots) do
    for key in next, root do root[key] = nil end
  end
  return roots
end

return anchors
